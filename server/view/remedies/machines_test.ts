// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import type { Reason } from "../../../lib/base/reason.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { Remedy } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import * as label from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { idOf, StagedCluster } from "../explain/testing_cluster.ts";

const WORKER = idOf("worker-1");

async function adviseOutOfService(isReturning: boolean): Promise<readonly Remedy[]> {
  const outOfService = { reason: "new fan", isReturning };
  const problems = await new StagedCluster({ "worker-1": "withoutKubelet" })
    .put(ClusterMachineStatus, WORKER, { spec: { outOfService: {} } })
    .put(DisruptionRequest, WORKER, { spec: { purpose: DisruptionPurpose.DRAIN, outOfService } })
    .wait(MachineReason.MachineOutOfService("its health gate continues"), "worker-1")
    .explain();
  return problems.find(({ code }) => code === "MachineOutOfService")?.remedies ?? [];
}

Deno.test("a machine is advised to return to service only once", async () => {
  const before = await adviseOutOfService(false);
  deepStrictEqual(before.map(({ args }) => args), [["machine", "return-to-service", WORKER]]);
  const after = await adviseOutOfService(true);
  deepStrictEqual(after.map(({ action }) => action), ["manual"]);
  match(after[0]?.description ?? "", /Wait until worker-1 is ready.*15 minutes/);
});

Deno.test("one of two etcd members is rebooted only if the third control plane waits for it", async () => {
  const adviseReboots = async (wait?: Reason): Promise<string[]> => {
    const labels = { [label.LABEL_CONTROL_PLANE_ROLE]: "" };
    const cluster = new StagedCluster({ "cp-2": "withoutKubelet" })
      .put(MachineStatus, idOf("cp-3"), {
        labels,
        spec: { connected: true, maintenance: true, cluster: "prod" },
      })
      .put(ClusterMachineStatus, idOf("cp-3"), {
        labels,
        annotations: { [label.ANNOTATION_ETCD_HEALTH]: "not a member of etcd" },
        spec: {},
      });
    if (wait) cluster.wait(wait, "cp-3");
    const remedies = (await cluster.explain()).flatMap((problem) => problem.remedies);
    return [...new Set(remedies.flatMap(({ args }) => args[1] === "reboot" ? args[2] ?? [] : []))];
  };
  const stop = RolloutReason.RolloutStopped("cp-2 is unhealthy");
  deepStrictEqual(await adviseReboots(stop), [idOf("cp-2")]);
  deepStrictEqual(await adviseReboots(), []);
  deepStrictEqual(await adviseReboots(RolloutReason.ClusterLocked()), []);
  deepStrictEqual(await adviseReboots(RolloutReason.WaitingForRestoreCheck()), []);
});

Deno.test("a lost control plane that etcd no longer lists does not count against the quorum", async () => {
  const offersReplacement = async (listed: readonly ("cp-1" | "cp-2" | "cp-3")[]) => {
    const members = listed.map((name) => ({ machine: idOf(name) }));
    // The ID of a roster is that of the machine set, which these machines leave empty.
    const problems = await new StagedCluster({ "cp-2": "disconnected", "cp-3": "disconnected" })
      .put(EtcdRoster, "", { spec: { members } }).explain();
    return problems.some(({ remedies }) => remedies.some(({ args }) => args[1] === "replace"));
  };
  deepStrictEqual(await offersReplacement(["cp-1", "cp-2", "cp-3"]), false);
  deepStrictEqual(await offersReplacement(["cp-1"]), true);
});

Deno.test("a pod that fails the health gate is to be fixed if no change is left to undo", async () => {
  const message = "pod shop/web-1 is not ready (CreateContainerConfigError)";
  const failedChecks = [{ check: "pods", item: "shop/web/", message }];
  const problems = await new StagedCluster()
    .put(MachineObservation, WORKER, { spec: { failedChecks } })
    .wait(RolloutReason.HealthGateFailed("its last change", message), "worker-1")
    .explain();
  deepStrictEqual(problems.map(({ remedies }) => remedies[0]?.action), ["fixWorkload"]);
});
