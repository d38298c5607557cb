// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import {
  DrainWait,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { SlotWait } from "../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { migrateWithKills } from "./testing.ts";
import { typedWaits } from "./typed_waits.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";

Deno.test("a stop, a timeout and a risk's hold outlast the upgrade of the server", async () => {
  const state = await migrateWithKills(typedWaits, async (state) => {
    const ofSets = ["RolloutStopped", "WaitingForHealthyMachine", "EtcdQuorumAtRisk", ""];
    for (const [at, reasonCode] of ofSets.entries()) {
      await putResource(state, MachineSetSlots, { id: `s${at}`, spec: { reasonCode } });
    }
    const disruptions = [
      { step: Step.DRAIN, reasonCode: "DrainTimedOut" },
      { step: Step.READY, reasonCode: "DrainTimedOut" },
      { step: Step.READY, reasonCode: "RebootStalled", reboot: {} },
    ];
    for (const [at, spec] of disruptions.entries()) {
      await putResource(state, MachineDisruption, { id: `m${at}`, spec });
    }
    for (const [at, reasonCode] of ["ChangeUntested", ""].entries()) {
      const spec = { standing: UpgradeState.UNFIT, reasonCode };
      await putResource(state, MachineUpgrade, { id: `m${at}`, spec });
    }
  });
  deepStrictEqual(
    listResources(state, MachineSetSlots).map(({ spec }) => spec.wait),
    [SlotWait.STOPPED, SlotWait.RECOVERY, SlotWait.BLOCKED, SlotWait.NONE],
  );
  deepStrictEqual(
    listResources(state, MachineDisruption).map((
      { spec },
    ) => [spec.drainWait, spec.reboot?.isStalled]),
    [[DrainWait.TIMED_OUT, undefined], [DrainWait.NONE, undefined], [DrainWait.NONE, true]],
  );
  deepStrictEqual(
    listResources(state, MachineUpgrade).map(({ spec }) => spec.isHeldByRisk),
    [true, false],
  );
});

Deno.test("so do an invalid commit, and what a staged upgrade waits for", async () => {
  const state = await migrateWithKills(typedWaits, async (state) => {
    for (const [at, code] of ["GitCommitInvalid", "GitFetchFailed"].entries()) {
      await putResource(state, GitSourceStatus, { id: `g${at}`, spec: { code } });
    }
    const clusters = ["ClusterNeedsDecision", "ClusterManagedElsewhere", "StagedUpgradeInProgress"]
      .map((code) => ({ code }));
    const spec = { code: "StagedUpgradeNeedsApproval", clusters };
    await putResource(state, StagedUpgrade, { id: "u", spec });
  });
  deepStrictEqual(
    listResources(state, GitSourceStatus).map(({ spec }) => spec.isCommitInvalid),
    [true, false],
  );
  deepStrictEqual(
    listResources(state, StagedUpgrade).flatMap(({ spec }) => [
      spec.needsApproval,
      ...spec.clusters.map(({ isBlocked, isManagedElsewhere }) => [isBlocked, isManagedElsewhere]),
    ]),
    [true, [true, false], [false, true], [false, false]],
  );
});
