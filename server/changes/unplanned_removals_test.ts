// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { checkUnplannedRemoval } from "./unplanned_removals.ts";

/** Deletes the Links of a whole set at once, while the store has not committed any of them. */
async function unregisterAll(clusterMachineConfigSha256: string): Promise<string[]> {
  const state = await openState({
    store: { ...openMemoryStore(), immediate: false, commit: () => Promise.resolve() },
  });
  const ids = ["one", "two", "three"];
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: "workers" };
  const annotations = { [SETTINGS.deletionProtection.key]: "true" };
  await putResource(state, Cluster, { id: "a", spec: {}, annotations });
  await putResource(state, MachineSet, { id: "workers", spec: {}, labels });
  for (const id of ids) {
    await putResource(state, Link, { id, spec: {} });
    await putResource(state, MachineSetNode, { id, spec: {}, labels });
    await putResource(state, ClusterMachineConfigStatus, {
      id,
      spec: { clusterMachineConfigSha256 },
    });
  }
  const results = await Promise.allSettled(ids.map(async (id) => {
    checkUnplannedRemoval(state, refOf(Link, id), systemClock);
    await state.teardown(refOf(Link, id));
  }));
  await state.close();
  return results.map(({ status }) => status);
}

Deno.test("parallel deletions of Links leave the last machine of a protected set", async () => {
  deepStrictEqual(await unregisterAll("applied"), ["fulfilled", "fulfilled", "rejected"]);
});

Deno.test("machines that were never configured are unregistered without an approval", async () => {
  deepStrictEqual(await unregisterAll(""), ["fulfilled", "fulfilled", "fulfilled"]);
});
