// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the reconciler of the rollout taint against a real API server. @module */

import { deepStrictEqual } from "node:assert/strict";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { rolloutTaintReconciler } from "../../controllers/kubernetes/rollout_taint.ts";
import { startDueCluster } from "../../controllers/kubernetes/testing_rollout.ts";
import { systemClock as clock } from "../../lib/base/clock.ts";
import { startHarness } from "../../lib/cosi/testing.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { within } from "../support/server_process.ts";

const TAINT = "batuta.altlinux.org/awaiting-drain:PreferNoSchedule";
/** The API server gives it to every new Node. */
const NOT_READY = "node.kubernetes.io/not-ready:NoSchedule";

/** Taints the Nodes `a` and `b`, and removes the taint that a stopped server has left behind. */
export async function taintsWaitingNodes(
  api: KubernetesApi,
  target: KubernetesTarget,
): Promise<void> {
  const { state, put } = await startDueCluster(["a", "b"]);
  const startServer = () => {
    const watches = new ClusterWatches({ api, clock, findTarget: () => Promise.resolve(target) });
    const reconciler = rolloutTaintReconciler(state, {
      clock,
      watches,
      kubernetes: {
        readNodeMetadata: (_target, name) => api.readNodeMetadata(target, name),
        patchNodeMetadata: (_target, change) => api.patchNodeMetadata(target, change),
      },
    });
    const harness = startHarness({ reconcilers: [reconciler], wrap: () => state });
    watches.follow("c", { isServing: true, withServices: false });
    return {
      async [Symbol.asyncDispose]() {
        await harness[Symbol.asyncDispose]();
        watches.close();
      },
    };
  };
  const taintsOf = async (name: string) =>
    (await api.readNodeMetadata(target, name))?.taints.map(({ key, effect }) => `${key}:${effect}`);
  const until = (name: string, isTainted: boolean) =>
    within(
      120_000,
      `${name} is ${isTainted ? "" : "not "}tainted`,
      async () => (await taintsOf(name))?.includes(TAINT) === isTainted,
    );
  {
    await using _server = startServer();
    for (const name of ["a", "b"]) await until(name, true);
    await put(MachineUpgrade, "a", { standing: UpgradeState.CURRENT });
    await until("a", false);
  }
  await put(ClusterMaintenance, "c", { pause: {} });
  deepStrictEqual(await taintsOf("b"), [NOT_READY, TAINT]);
  await using _server = startServer();
  await until("b", false);
  deepStrictEqual([await taintsOf("a"), await taintsOf("b")], [[NOT_READY], [NOT_READY]]);
}
