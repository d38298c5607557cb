// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Copies the facts that releases up to 0.6.0 kept only in a reason code into their own fields. The
 * controllers would find them again, but would withdraw a stop or a timeout until then.
 *
 * @module
 */

import {
  DrainWait,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { SlotWait } from "../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { findReason } from "../../resources/reasons/catalogue.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";
import { type Migration, rewrite } from "./migration.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";

function slotWaitOf(code: string): SlotWait | undefined {
  if (code === "RolloutStopped") return SlotWait.STOPPED;
  if (code === "WaitingForHealthyMachine") return SlotWait.RECOVERY;
  return (findReason(code)?.severity ?? "progress") === "progress" ? undefined : SlotWait.BLOCKED;
}

export const typedWaits: Migration = {
  name: "reason codes to typed fields",
  run: async (state) =>
    await rewrite(state, MachineSetSlots, ({ spec }) => {
      const wait = spec.wait === SlotWait.NONE ? slotWaitOf(spec.reasonCode) : undefined;
      return wait === undefined ? undefined : { spec: { ...spec, wait } };
    }) +
    await rewrite(state, MachineDisruption, ({ spec, spec: { step, reasonCode, reboot } }) => {
      if (reasonCode === "RebootStalled" && reboot !== undefined) {
        return { spec: { ...spec, reboot: { ...reboot, isStalled: true } } };
      }
      return reasonCode === "DrainTimedOut" && (step === Step.INSPECT || step === Step.DRAIN)
        ? { spec: { ...spec, drainWait: DrainWait.TIMED_OUT } }
        : undefined;
    }) +
    await rewrite(
      state,
      MachineUpgrade,
      ({ spec }) =>
        spec.standing === UpgradeState.UNFIT && Object.hasOwn(RiskReason, spec.reasonCode)
          ? { spec: { ...spec, isHeldByRisk: true } }
          : undefined,
    ) +
    await rewrite(
      state,
      GitSourceStatus,
      ({ spec }) =>
        spec.code === "GitCommitInvalid" ? { spec: { ...spec, isCommitInvalid: true } } : undefined,
    ) +
    await rewrite(state, StagedUpgrade, ({ spec }) => {
      const clusters = spec.clusters.map((cluster) => ({
        ...cluster,
        isBlocked: ["StagedUpgradeWaitsForCluster", "ClusterNeedsDecision"].includes(cluster.code),
        isManagedElsewhere: cluster.code === "ClusterManagedElsewhere",
      }));
      const needsApproval = spec.code === "StagedUpgradeNeedsApproval";
      return needsApproval || clusters.some((each) => each.isBlocked || each.isManagedElsewhere)
        ? { spec: { ...spec, clusters, needsApproval } }
        : undefined;
    }),
};
