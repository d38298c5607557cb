// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { Remedy } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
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
