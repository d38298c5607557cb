// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_WORKER_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { idOf, StagedCluster } from "./testing_cluster.ts";

async function adviceOf(cluster: StagedCluster): Promise<string> {
  return (await cluster.explain()).flatMap(({ code, remedies }) => [
    code,
    ...remedies.map(({ action, command }) => command || action),
  ]).join("\n");
}

Deno.test("a machine that has just returned from its reboot gets no advice to replace it", async () => {
  const [id, labels] = [idOf("worker-1"), { [LABEL_WORKER_ROLE]: "" }];
  const cluster = new StagedCluster({ "worker-1": "disconnected" });
  match(await adviceOf(cluster), /machine (wipe|replace)/);
  // The wait of its controller still says that it is not connected.
  cluster.put(ClusterMachineStatus, id, {
    labels,
    spec: { stage: Stage.BOOTING, configUpToDate: true },
  })
    .put(MachineStatus, id, {
      labels,
      spec: { connected: true, cluster: "prod", network: { hostname: "worker-1" } },
    });
  doesNotMatch(await adviceOf(cluster), /MachineDisconnected|machine (wipe|replace)|powerCycle/);
});
