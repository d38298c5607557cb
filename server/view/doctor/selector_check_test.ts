// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { checkSelectors } from "./selector_check.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";

Deno.test("checkSelectors() names a stored selector with quotes, and its right spelling", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const matchLabels = ['room!="hall 2"', "room!=hall 2", "(", "", "arch=amd64"];
  await putResource(state, MachineClass, { id: "rest", spec: { matchLabels } });
  deepStrictEqual(checkSelectors(state).map(({ message }) => message), [
    'MachineClass rest has room!="hall 2", but a selector has no quotes: write hall 2 instead of "hall 2"',
    "MachineClass rest has arch=amd64, but no machine has the label arch: write omni.sidero.dev/arch instead",
  ]);
});

Deno.test("checkSelectors() names the quoted selectors of a drain and of a health check", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const annotations = {
    "batuta.altlinux.org/drain-pod-selector": 'app!="osd"',
    "batuta.altlinux.org/health-checks": `- {preset: longhorn, selector: 'tier="db"'}`,
  };
  await putResource(state, Cluster, { id: "one", annotations, spec: {} });
  deepStrictEqual(checkSelectors(state).map(({ message }) => message), [
    'Cluster one has app!="osd", but a selector has no quotes: write osd instead of "osd"',
    'Cluster one has tier="db", but a selector has no quotes: write db instead of "db"',
  ]);
});
