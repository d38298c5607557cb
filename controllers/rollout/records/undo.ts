// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes an undo in a machine's records, whether `batuta ctl`, `omnictl` or git has written it. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { MachineObservationSpec_Phase as ObservedPhase } from "../../../proto/gen/batuta/observation_pb.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type MachineRolloutStatusSpec,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { isDone, isFailing, isRolledBack } from "../../../resources/rollout/machine_rollouts.ts";
import { isFailedPhase } from "../observer/phases.ts";
import { partOf } from "./desired_changes.ts";
import { patchOfChange, type RecordedRollout } from "../../shared/recorded_rollouts.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

const UNPROVEN: readonly Phase[] = [Phase.VERIFYING, Phase.FAILED, Phase.ROLLING_BACK];

/** The record of the change that `record` takes back on a machine that has received it. */
export function findUndone(
  record: MachineRollout,
  all: readonly MachineRollout[],
): MachineRollout | undefined {
  const { kind, revision = "" } = record.change ?? {};
  if (kind === Kind.REBOOT || kind === Kind.ROTATION || kind === Kind.CONFIG) return undefined;
  const earlier = all.filter((each) =>
    each.isSuperseded && partOf(each.change) === partOf(record.change)
  );
  const undone = earlier.findLast(({ received }) => received !== undefined);
  if (undone?.change === undefined || undone.change.kind !== kind) return undefined;
  // These revisions do not tell a return to the earlier content from a correction.
  if (kind === Kind.IMAGE || kind === Kind.SECRET) {
    return isDone(undone) && !undone.breaksWorkload ? undefined : undone;
  }
  if (kind === Kind.TALOS && isLowerVersion(revision, undone.change.revision)) return undone;
  const hasRunBefore = earlier.some(({ previousRevision }) => previousRevision === revision);
  return hasRunBefore && revision !== undone.change.revision ? undone : undefined;
}

/**
 * Whether a record undoes the change with which its machine is unhealthy. A patch that is withdrawn in
 * the health gate counts too, because its probes stop and would never report the failure. So does a
 * patch whose rollback is due, and any change that has broken only a workload.
 */
export function undoesFailure(
  record: MachineRollout,
  status: MachineRolloutStatusSpec,
  phase: ObservedPhase | undefined,
): boolean {
  const undone = findUndone(record, status.rollouts);
  if (undone === undefined) return false;
  if (undone.breaksWorkload) return true;
  if (undone.change?.kind === Kind.PATCH && UNPROVEN.includes(undone.phase)) return true;
  const receivedSince = status.rollouts.filter((each) =>
    partOf(each.change) !== partOf(record.change) &&
    instantMs(each.received) > instantMs(undone.received)
  );
  const isSuspect = isFailing(undone) || receivedSince.length === 0;
  return isSuspect && isFailedPhase(phase);
}

/** Whether a rollout returns machines to a revision that they had before. */
export function isUndo(state: StateView, { records }: RecordedRollout): boolean {
  return records.entries().some(([machine, record]) => {
    const all = peekResource(state, MachineRolloutStatus, machine)?.spec.rollouts ?? [];
    const undone = findUndone(record, all);
    // The deletion of a patch that worked is a change like any other if it breaks a machine.
    if (undone !== undefined) {
      return !isDone(undone) ||
        records.values().every((each) => !isFailing(each) && !isRolledBack(each));
    }
    return isUnchangedPatch(record);
  });
}

/** Whether a record takes back a patch that its machine has refused, or never got. */
export function isUnchangedPatch({ change, previousRevision }: MachineRollout): boolean {
  return patchOfChange(change) !== "" && previousRevision === change?.revision;
}
