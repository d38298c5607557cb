// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import type { EtcdHealth } from "../../../controllers/safety/etcd/etcd_health.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_ETCD_HEALTH, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { quorumWarning } from "./quorum_warning.ts";

const UNKNOWN: EtcdHealth = "the health of etcd is not known yet";

async function warningFor(...members: readonly EtcdHealth[]): Promise<string> {
  const state = createState({ store: openMemoryStore() }, []);
  for (const [index, health] of members.entries()) {
    await putResource(state, ClusterMachineStatus, {
      id: `m${index}`,
      spec: {},
      labels: { [LABEL_MACHINE_SET]: "planes" },
      annotations: { [ANNOTATION_ETCD_HEALTH]: health },
    });
  }
  return quorumWarning(state, "planes") ?? "";
}

Deno.test("a plan tells etcd members of unknown health from unhealthy ones", async () => {
  match(await warningFor(UNKNOWN), /^The health of 1 of 1 etcd members is not known yet: /);
  match(await warningFor("healthy", "healthy", UNKNOWN), /^The health of 1 of 3 etcd members/);
  match(await warningFor("healthy", "healthy", "etcd is not healthy"), /^etcd has 2 of 3 members/);
  match(await warningFor("healthy", UNKNOWN, "etcd is not healthy"), /^etcd has 1 of 3 members/);
  strictEqual(await warningFor("healthy", "healthy", "healthy"), "");
});
