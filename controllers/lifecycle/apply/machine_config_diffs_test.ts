// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigDiff,
} from "../../../resources/config/machine_config.ts";
import { changeOf } from "../../config/last_change.ts";
import { planMachineConfigDiffs } from "./machine_config_diffs.ts";

const NOW_MS = Date.UTC(2026, 5, 1);
const OLD = { clusterMachineConfigSha256: "old", redactedCurrentMachineConfig: "a: 1\n" };
const NEW = { clusterMachineConfigSha256: "new", redactedCurrentMachineConfig: "a: 2\n" };
const DIFF = "@@ -1,1 +1,1 @@\n-a: 1\n+a: 2\n";

function historyOf(runs: typeof OLD, agesInHours: readonly number[]) {
  const lastChange = changeOf(OLD, NEW, NOW_MS);
  const stored = agesInHours.map((age) => {
    const id = `m-${new Date(NOW_MS - age * 3_600_000).toISOString()}`;
    return fakeResource(MachineConfigDiff, id, { diff: String(age) });
  });
  const status = fakeResource(ClusterMachineConfigStatus, "m", { ...runs, lastChange });
  const plan = planMachineConfigDiffs(status, { stored, nowMs: NOW_MS });
  assert.ok(plan.kind === "write");
  return [...plan.outputs.values()].map(({ spec }) => spec.diff);
}

Deno.test("planMachineConfigDiffs() adds a change once, and none that was refused", () => {
  assert.deepEqual(historyOf(NEW, [5]), ["5", DIFF]);
  assert.deepEqual(historyOf(NEW, [5, 0]), ["5", DIFF]);
  assert.deepEqual(historyOf(OLD, [5]), ["5"]);
});

Deno.test("planMachineConfigDiffs() keeps 50 changes for 30 days", () => {
  assert.deepEqual(historyOf(NEW, [721, 719]), ["719", DIFF]);
  const kept = historyOf(NEW, Array.from({ length: 50 }, (_, index) => 50 - index));
  assert.deepEqual([kept.length, kept[0], kept.at(-1)], [50, "49", DIFF]);
});
