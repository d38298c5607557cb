// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import {
  StagedCluster_State as State,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { stagedStopController } from "./stop.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { StagedStop, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { StagedWrites } from "../../../resources/staged_upgrades/staged_writes.ts";

const CLUSTERS = [
  {
    name: "halfway",
    state: State.UPGRADING,
    stepStartedMs: 5,
    writtenMs: 5,
    steps: [{ talosVersion: "1.13.9" }],
  },
  { name: "failed", state: State.FAILED, writtenMs: 5 },
  { name: "next", state: State.PENDING },
];

async function stoppedBy(
  phase: Phase,
  change?: { patch: string; repairs?: string[] },
): Promise<string[]> {
  await using harness = startHarness(stagedStopController());
  await harness.create(StagedWrites, "u", { writes: [{ cluster: "halfway", id: "500-a" }] });
  await harness.create(StagedUpgrade, "u", { phase, clusters: CLUSTERS, settings: { change } });
  await harness.create(StagedUpgradeConfig, "u", {});
  await harness.settled();
  return Object.entries((await harness.find(StagedStop, "u"))?.spec.changes ?? {})
    .map(([cluster, { patch, talosVersion }]) => `${cluster} ${patch}${talosVersion}`);
}

Deno.test("a pause or a failure stops the change in the clusters that are halfway", async () => {
  for (const phase of [Phase.PAUSED, Phase.FAILED]) {
    deepStrictEqual(await stoppedBy(phase), ["halfway 1.13.9"]);
    deepStrictEqual(await stoppedBy(phase, { patch: "a" }), ["halfway 500-a"]);
  }
  deepStrictEqual(await stoppedBy(Phase.RUNNING), []);
});

Deno.test("only a pause stops the fix of an earlier failure", async () => {
  const fix = { patch: "a", repairs: ["halfway"] };
  deepStrictEqual(await stoppedBy(Phase.FAILED, fix), []);
  deepStrictEqual(await stoppedBy(Phase.PAUSED, fix), ["halfway 500-a"]);
});
