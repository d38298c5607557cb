// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { baselineOfChecks, countInService, hasLostMachine } from "./check_outcomes.ts";
import { findLastPass, noteObservedPass } from "./later_passes.ts";
import type { CheckPorts } from "./shared_checks.ts";

Deno.test("a removal explains a failure until the check has passed for two minutes after it", async () => {
  let nowMs = 3_600_000;
  const ports = { kubernetes: {}, clock: { nowMs: () => nowMs } } as CheckPorts;
  const all = ["a", "b"].map((id) =>
    fakeResource(ClusterMachineStatus, id, {}, { annotations: { [ANNOTATION_WAS_READY]: "" } })
  );
  const before = {
    ...baselineOfChecks([], { earlier: [], boot: "", nowMs }),
    ...countInService(all, nowMs),
  };
  const remaining = all.slice(1);
  const pass = { cluster: "one", keys: ["shop"], listMembers: () => Promise.resolve(remaining) };
  const explains = (key: string): boolean =>
    hasLostMachine(remaining, findLastPass(ports, { cluster: "one", keys: [key] }, before));
  const results: boolean[] = [];
  for (let minute = 0; minute < 3; minute++) {
    nowMs += 60_000;
    await noteObservedPass(ports, pass);
    results.push(explains("shop"));
  }
  deepStrictEqual([results, explains("another check")], [[true, true, false], true]);
});
