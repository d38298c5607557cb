// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { Cluster } from "./cluster.ts";
import { listDroppedSettings } from "./dropped_settings.ts";
import { MachineSet, MachineSetNode } from "./machine_set.ts";

Deno.test("an omitted pool, host name pattern or autoscaler limit is lost where it had an effect", () => {
  const dropped = (type: ResourceType): string[] => {
    const having = (...names: string[]) => ({
      type: type.type,
      annotations: Object.fromEntries(names.map((name) => [`batuta.altlinux.org/${name}`, "1"])),
    });
    const before = having("hostname-pattern", "address-pool", "address-pool.v6", "autoscaler-max");
    return listDroppedSettings(before, having("address-pool")).map((key) =>
      key.replace(/.*\//, "")
    );
  };
  deepStrictEqual(dropped(MachineSet), ["address-pool.v6", "autoscaler-max", "hostname-pattern"]);
  deepStrictEqual(dropped(Cluster), ["address-pool.v6", "hostname-pattern"]);
  deepStrictEqual(dropped(MachineSetNode), []);
});
