// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { MaintenancePauseSchema } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { RolloutKind } from "../../../resources/cluster/operation_kinds.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import {
  ClusterMaintenance,
  RolloutHoldStatus,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold, type HoldState, listHolds } from "../../../resources/maintenance/hold.ts";

const STATE: HoldState = {
  cluster: { ...newMetadata(Cluster, "c"), annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } },
  maintenance: create(ClusterMaintenance.schema, {
    pause: {},
    windows: [{ cron: "0 2 1 6 *", duration: "1h" }],
  }),
  globalPause: create(MaintenancePauseSchema),
  rollouts: create(RolloutHoldStatus.schema, {
    exemptions: [
      { machine: "failed", operation: "config", patch: "bad", isUndo: true },
      { machine: "urgent", operation: "config", patch: "cve" },
    ],
  }),
};

const CASES: readonly [name: string, machine: string, RolloutKind | undefined, holds: string][] = [
  ["an undo passes pauses and windows, but no lock", "failed", "config", "clusterLock"],
  ["--now passes only windows", "urgent", "config", "clusterLock pause globalPause"],
  ["no other machine is exempt", "healthy", "config", "clusterLock pause globalPause window"],
  ["no other rollout is exempt", "failed", "talos", "clusterLock pause globalPause window"],
  ["no removal is exempt", "failed", undefined, "clusterLock pause globalPause window"],
];

for (const [name, machine, operation, expected] of CASES) {
  Deno.test(name, () => {
    const holds = listHolds(STATE, "disrupt", { nowMs: 0, machine, operation });
    deepEqual(holds.map(({ kind }) => kind).join(" "), expected);
  });
}

Deno.test("the configuration of an exempt machine leaves other patches out", () => {
  const holdOf = (id: string) =>
    findHold(STATE, "includeChange", { machine: "urgent", change: { kind: "patch", id } })?.kind;
  deepEqual(["cve", "bad"].map(holdOf), [undefined, "exemptionOfOtherChange"]);
});
