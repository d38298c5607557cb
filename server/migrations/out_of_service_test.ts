// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { memberStateOf } from "../../resources/cluster/member_state.ts";
import { outOfServiceStatuses } from "./out_of_service.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("a machine that 0.5.0 took out of service has that state before any controller runs", async () => {
  const state = await migrateWithKills(outOfServiceStatuses, async (state) => {
    for (const id of ["drained", "out", "recent"]) {
      const request = id === "drained" ? {} : { outOfService: { reason: "fan" } };
      await putResource(state, DisruptionRequest, { id, spec: request });
      const spec = id === "recent" ? { outOfService: { hadFailed: true } } : {};
      await putResource(state, ClusterMachineStatus, { id, spec });
    }
  });
  const members = listResources(state, ClusterMachineStatus);
  deepStrictEqual(members.map(memberStateOf), ["failed", "outOfService", "outOfService"]);
  strictEqual(members[2]?.spec.outOfService?.hadFailed, true);
});
