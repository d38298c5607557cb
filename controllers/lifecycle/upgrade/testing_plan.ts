// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the upgrade of one machine from a few facts, for tests. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { type Changes, type UpgradeFacts } from "./upgrade_facts.ts";
import { planMachineUpgrade } from "./upgrade_plan.ts";

export const OLD = { version: "1.12.11", talos: "1.12.11", schematic: "a" };
export const NEW = { version: "1.13.9", talos: "1.13.9", schematic: "a" };
export const TURN: SlotState = {
  slot: create(MachineSlotSchema, { number: 7n }),
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};

export function running(ready: boolean): LiveStatus {
  return create(TalosMachineStatus.schema, {
    stage: Stage.MACHINE_STAGE_RUNNING,
    status: { ready },
  });
}

/** The plan for a machine that may begin. */
export function plan(record: Changes, facts: Partial<UpgradeFacts>) {
  const stored = { installed: OLD, target: NEW, boot: "1", since: timestampFromMs(0), ...record };
  return planMachineUpgrade(
    fakeResource(ClusterMachine, "m", {}),
    {
      current: fakeResource(MachineUpgrade, "m", stored),
      wanted: NEW,
      isDecided: true,
      whyUnfit: () => undefined,
      awaitsConfig: () => false,
      awaitsJoinCa: () => false,
      findRisks: () => ({ image: [], hold: undefined }),
      schematicError: undefined,
      first: OLD,
      isConfigured: true,
      needsUpgradeFirst: false,
      hasNodeToken: true,
      hasOwnImage: () => false,
      boot: "1",
      live: running(true),
      seen: OLD,
      health: undefined,
      slotState: TURN,
      isAdmitted: true,
      attempt: "",
      disruption: undefined,
      drainTimeoutMs: 300_000,
      hasPinnedEtcd: () => false,
      nowMs: 0,
      ...facts,
    },
  );
}

/** The record that a plan stores. */
export function recordAfter(record: Changes, facts: Partial<UpgradeFacts>): Changes {
  const { $typeName: _, $unknown: __, ...fields } = create(
    MachineUpgrade.schema,
    plan(record, facts).spec,
  );
  return fields;
}
