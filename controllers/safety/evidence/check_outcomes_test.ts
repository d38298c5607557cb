// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { baselineOfChecks, countInService, hasLostMachine } from "./check_outcomes.ts";

Deno.test("only the removal of a machine that was in service explains a failed check", () => {
  const nowMs = 3_600_000;
  const wasReady = { annotations: { [ANNOTATION_WAS_READY]: "" } };
  const silentFor = (ms: number) => ({ silentSince: timestampFromMs(nowMs - ms) });
  const members = [
    fakeResource(ClusterMachineStatus, "healthy", {}, wasReady),
    fakeResource(ClusterMachineStatus, "just failed", silentFor(10_000), wasReady),
    fakeResource(ClusterMachineStatus, "dead", silentFor(600_000), wasReady),
    fakeResource(ClusterMachineStatus, "never ready", {}),
  ];
  const baseline = {
    ...baselineOfChecks([], { earlier: [], boot: "", nowMs }),
    ...countInService(members, nowMs),
  };
  const explaining = members.filter((removed) =>
    hasLostMachine(members.filter((each) => each !== removed), baseline)
  );
  deepStrictEqual(explaining.map(({ metadata }) => metadata.id), ["healthy", "just failed"]);
});
