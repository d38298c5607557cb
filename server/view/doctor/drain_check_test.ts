// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { checkDrains } from "./drain_check.ts";

Deno.test("the doctor advises a return to service, and an uncordon only after a plain drain", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const grants = ["out", "drained"].map((machine) => ({
    machine,
    purpose: DisruptionPurpose.DRAIN,
  }));
  await putResource(state, ClusterDisruptions, { id: "c", spec: { grants } });
  await putResource(state, ClusterMachineStatus, { id: "out", spec: { outOfService: {} } });
  await putResource(state, ClusterMachineStatus, { id: "drained", spec: { ready: true } });
  deepStrictEqual(checkDrains(state, "c").map(({ code, commands }) => [code, ...commands]), [
    ["MachineOutOfService", "batuta ctl machine return-to-service out"],
    ["MachineDrained", "batuta ctl machine uncordon drained"],
  ]);
});
