// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { verdictOf } from "../../../resources/cluster/wipe_consent.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { createNodePort } from "./node_port.ts";
import { unplannedRemovalReconciler } from "./unplanned_removals.ts";

/** Deletes the requests of all machines of a protected set, and returns the verdicts after two passes. */
async function deleteRequests(requestSet: string, ...ids: string[]): Promise<unknown[]> {
  const state = await openState({ store: openMemoryStore() });
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: "workers" };
  const annotations = { [SETTINGS.deletionProtection.key]: "true" };
  await putResource(state, Cluster, { id: "a", spec: {}, annotations });
  await putResource(state, MachineSet, { id: "workers", spec: {}, labels });
  for (const id of ids) {
    const ofRequest = { [LABEL_MACHINE_REQUEST]: id, [LABEL_MACHINE_REQUEST_SET]: requestSet };
    await putResource(state, Link, { id, spec: {}, labels: ofRequest });
    await putResource(state, MachineRequest, { id, spec: {}, labels: ofRequest });
    await putResource(state, MachineSetNode, { id, spec: {}, labels });
    const spec = { clusterMachineConfigSha256: "applied" };
    await putResource(state, ClusterMachineConfigStatus, { id, spec });
    for (const type of [MachineRequest, MachineSetNode]) await state.teardown(refOf(type, id));
  }
  const ports = { nodes: createNodePort(state), clock: systemClock };
  const { reconcile } = unplannedRemovalReconciler(state, ports);
  for (let pass = 0; pass < 2; pass++) await reconcile("a", AbortSignal.any([]), () => {});
  const verdicts = listResources(state, MachineSetNode).map(({ metadata }) => verdictOf(metadata));
  await state.close();
  return verdicts;
}

Deno.test("the deleted request of a set's only machine needs nobody, because the set makes another", async () => {
  deepStrictEqual(await deleteRequests("workers", "one"), ["scale-down"]);
});

Deno.test("deleted requests that take several machines, or belong to a pool, do not empty a set", async () => {
  deepStrictEqual(await deleteRequests("workers", "one", "two"), ["held", "held"]);
  deepStrictEqual(await deleteRequests("pool", "one"), ["held"]);
});
