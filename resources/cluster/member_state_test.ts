// SPDX-License-Identifier: AGPL-3.0-or-later

import { equal } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineStatus } from "./cluster_machine.ts";
import { memberStateOf, staysInCluster } from "./member_state.ts";

Deno.test("a member has one state", () => {
  const outOfService = {};
  const cases = [
    [{ ready: true }, "serving", true],
    [{}, "failed", true],
    [{ ready: true, outOfService }, "outOfService", true],
    [{ outOfService }, "outOfService", true],
    [{ isRemoved: true, outOfService }, "leaving", false],
    [{ isRemoved: true, removalStep: RemovalStep.ETCD }, "leaving", false],
    [
      { isRemoved: true, removalStep: RemovalStep.RESET, isRemovalCancelable: true },
      "leaving",
      false,
    ],
    [{ isRemoved: true, removalStep: RemovalStep.RESET }, "departed", false],
  ] as const;
  for (const [fields, state, stays] of cases) {
    const member = { spec: create(ClusterMachineStatus.schema, fields) };
    equal(memberStateOf(member), state, JSON.stringify(fields));
    equal(staysInCluster(member), stays, JSON.stringify(fields));
  }
});
