// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of a machine toward another Talos version or image. @module */

import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { isLeftOut, isPending } from "../../../resources/machine/machine_upgrade.ts";
import { type NewChange, rolloutChange, shortHash } from "./desired_changes.ts";
import { isDone, operationOf } from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { isSameImage } from "../../config/image/system_image.ts";
import { type RecordFacts, waitsForBudget } from "./record_facts.ts";
import { hasWorkLeft } from "../../../resources/rollout/participants.ts";

/** Moves a record to its present phase. */
export function advanceUpgrade(record: MachineRollout, facts: RecordFacts): MachineRollout {
  if (isDone(record) || facts.upgrade === undefined) return record;
  const { spec } = facts.upgrade;
  const { standing, step, target } = spec;
  const isOtherImage = target !== undefined && target.schematic !== record.target;
  if (record.change?.kind === Kind.IMAGE && isOtherImage) return { ...record, isSuperseded: true };
  const isSkipped = isLeftOut(standing);
  if (record.phase === Phase.DEGRADED) return { ...record, phase: Phase.PASSED };
  if (isSkipped) return { ...record, phase: Phase.QUEUED, isSkipped };
  const version = facts.cluster.spec.talosVersion;
  const at = (phase: Phase, hasReceived = false): MachineRollout => ({
    ...record,
    phase,
    isSkipped,
    received: record.received ?? (hasReceived ? facts.now : undefined),
  });
  if (!isPending(spec, version)) {
    const wasChanged = record.received !== undefined || record.phase === Phase.APPLYING ||
      (facts.current === undefined && spec.rounds > 0);
    return wasChanged ? at(Phase.PASSED, true) : at(Phase.UNCHANGED);
  }
  // The machine may have to finish the installation of a superseded version first.
  if (target?.version !== version) {
    return at(step === Step.NONE || waitsForBudget(facts) ? Phase.QUEUED : Phase.APPLYING);
  }
  if (spec.failure !== "") return at(Phase.FAILED, true);
  if (standing === UpgradeState.UNFIT && spec.isHeldByRisk) return at(Phase.QUEUED);
  const hasRebooted = step === Step.RETURN || step === Step.RECOVER;
  if (spec.error !== "") return hasRebooted ? at(Phase.FAILED, true) : at(Phase.REJECTED);
  switch (step) {
    case Step.NONE:
      return at(
        record.phase === Phase.VERIFYING && isSameImage(spec.installed, target)
          ? Phase.VERIFYING
          : Phase.QUEUED,
      );
    case Step.DRAIN:
      return at(waitsForBudget(facts) ? Phase.QUEUED : Phase.APPLYING);
    case Step.RECOVER:
      return at(Phase.VERIFYING, true);
    case Step.RELEASE: {
      // A hold also releases a machine that was only drained, and that one still lacks the change.
      const hasChanged = record.received !== undefined || isSameImage(spec.installed, target);
      return at(hasChanged ? Phase.VERIFYING : Phase.APPLYING);
    }
    default:
      return at(!hasRebooted && waitsForBudget(facts) ? Phase.QUEUED : Phase.APPLYING, hasRebooted);
  }
}

/** An image that the machine needs although the cluster's Talos version has not changed. */
export function findImageChange(
  records: readonly MachineRollout[],
  { upgrade, cluster, extensions }: RecordFacts,
): NewChange | undefined {
  const { installed, target, standing, step } = upgrade?.spec ?? {};
  const version = cluster.spec.talosVersion;
  if (installed === undefined || target?.version !== version) return undefined;
  if (standing === UpgradeState.CURRENT) return undefined;
  if (isSameImage(installed, target) && step === Step.NONE) return undefined;
  if (records.some((each) => hasWorkLeft(each) && operationOf(each) === "upgrade")) {
    return undefined;
  }
  if (installed.version !== version) return { change: rolloutChange(Kind.TALOS, version) };
  // Schematics also differ by hardware, so the extensions name the change.
  const revision = shortHash(extensions?.spec.extensions.toSorted().join() ?? "");
  return { change: rolloutChange(Kind.IMAGE, revision), target: target.schematic };
}
