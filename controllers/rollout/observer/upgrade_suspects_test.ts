// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { findUpgradeReport, type UpgradeFacts } from "./upgrade_suspects.ts";

const at = (minute: number) => timestampFromMs(minute * 60_000);
const change = { kind: Kind.TALOS, revision: "1.13.10" };
const UPGRADE = { change, received: at(2) };
const PATCH = { change: { kind: Kind.PATCH, subject: "tuning" }, received: at(6) };

function failedAt(minute: number): UpgradeFacts["failed"] {
  return [fakeResource(MachineObservation, "m", { failure: { detected: at(minute) } })];
}

Deno.test("an upgrade is suspected only if it has just ended, and nothing else explains the failure", () => {
  const facts: UpgradeFacts = {
    failed: failedAt(7),
    records: [fakeResource(MachineRolloutStatus, "m", { rollouts: [UPGRADE] })],
    rollouts: [fakeResource(Rollout, "r", { change, started: at(1), ended: at(5) })],
    members: [],
    isDisrupted: false,
  };
  strictEqual(findUpgradeReport(facts)?.waiting?.code, "UpgradeSuspected");
  const others: Record<string, Partial<UpgradeFacts>> = {
    "a late failure": { failed: failedAt(60) },
    "a drain": { isDisrupted: true },
    "a lost machine": {
      members: [fakeResource(ClusterMachineStatus, "x", { silentSince: at(6) })],
    },
    "an unfinished upgrade": { rollouts: [fakeResource(Rollout, "r", { change, started: at(1) })] },
    "a later patch": {
      records: [fakeResource(MachineRolloutStatus, "m", { rollouts: [UPGRADE, PATCH] })],
    },
  };
  for (const [name, other] of Object.entries(others)) {
    strictEqual(findUpgradeReport({ ...facts, ...other }), undefined, name);
  }
});
