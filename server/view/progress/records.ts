// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the records of stored rollouts into the parts of an operation. @module */

import { create } from "@bufbuild/protobuf";
import {
  type Operation_Change as Change,
  Operation_ChangeSchema as ChangeSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { type RecordedRollout, startMsOf } from "../../../controllers/shared/recorded_rollouts.ts";
import { DONE, type Position, type ProgressFacts } from "./operation.ts";
import { isDone, isFailing } from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type RolloutCause,
  type RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineObservationSpec_Phase as ObservedPhase } from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** The rollouts of some kinds. */
export function rolloutsOfKind(
  { rollouts }: Pick<ProgressFacts, "rollouts">,
  ...kinds: Kind[]
): RecordedRollout[] {
  return rollouts.filter(({ change }) => kinds.includes(change.kind));
}

/** A machine that is in several rollouts of one operation shows the first of these phases. */
const URGENCY: readonly Phase[] = [
  Phase.ROLLING_BACK,
  Phase.ROLLED_BACK,
  Phase.FAILED,
  Phase.DEGRADED,
  Phase.REJECTED,
  Phase.APPLYING,
  Phase.VERIFYING,
  Phase.QUEUED,
  Phase.PASSED,
  Phase.UNCHANGED,
];

/** By UUID, the most urgent record of each machine. */
export function mergeRecords(rollouts: readonly RecordedRollout[]): Map<string, MachineRollout> {
  const merged = new Map<string, MachineRollout>();
  for (const [id, record] of rollouts.flatMap(({ records }) => [...records])) {
    const known = merged.get(id);
    if (!known || URGENCY.indexOf(record.phase) < URGENCY.indexOf(known.phase)) {
      merged.set(id, record);
    }
  }
  return merged;
}

const POSITIONS: Readonly<Record<Phase, Pick<Position, "state" | "phase">>> = {
  [Phase.QUEUED]: { state: "waiting" },
  [Phase.APPLYING]: { state: "active" },
  [Phase.VERIFYING]: { state: "active", phase: "verifying" },
  [Phase.PASSED]: DONE,
  [Phase.UNCHANGED]: DONE,
  [Phase.REJECTED]: { state: "failed" },
  [Phase.FAILED]: { state: "failed" },
  [Phase.DEGRADED]: { state: "failed" },
  [Phase.ROLLING_BACK]: { state: "failed", phase: "rolling-back" },
  [Phase.ROLLED_BACK]: { state: "failed", phase: "rolled-back" },
};

/** What an operation knows about one of its machines. */
export interface Detail extends Pick<Position, "step" | "text" | "sinceMs"> {
  /** Why the machine has failed. Without it, the health gate's cause replaces `text`. */
  readonly failure?: string;
}

/** The position of a machine. Its record has the phase, and its operation the step and the text. */
export function positionOfRecord(
  { view }: ProgressFacts,
  id: string,
  record: MachineRollout,
  { failure, ...detail }: Detail,
): Position {
  const sinceMs = instantMs(record.received);
  if (isDone(record)) return { ...DONE, sinceMs };
  if (record.isSkipped) {
    const isOutOfService = view(ClusterMachineStatus).get(id)?.spec.outOfService !== undefined;
    return { state: "skipped", step: 0, text: isOutOfService ? "out of service" : "locked" };
  }
  const position = { sinceMs, ...detail, ...POSITIONS[record.phase] };
  const observed = isFailing(record) ? view(MachineObservation).get(id)?.spec : undefined;
  if (observed === undefined) return position;
  const cause = observed.failure?.summary || observed.failedChecks[0]?.message || observed.reason;
  if (record.phase !== Phase.DEGRADED) {
    return { ...position, text: failure || cause || (detail.text ?? "") };
  }
  // A check that has only just failed needs no person yet.
  const phase = observed.phase === ObservedPhase.PASSED ? Phase.VERIFYING : Phase.DEGRADED;
  return { ...position, ...POSITIONS[phase], text: cause };
}

/** The IDs, the start and the causes of the rollouts that an operation shows. */
export function describeRollouts(
  facts: ProgressFacts,
  rollouts: readonly RecordedRollout[],
): { rollouts: string[]; startedMs: number; changes: Change[] } {
  const stored = rollouts.flatMap((each) => each.stored ?? []);
  return {
    rollouts: stored.map(({ id }) => id),
    startedMs: rollouts[0] ? startMsOf(rollouts[0]) : 0,
    changes: stored.flatMap(({ cause }) => cause ? describeCause(facts, cause) : []).sort((a, b) =>
      b.timeMs - a.timeMs
    ),
  };
}

/** A cause has the permissions of its entry in the change history. */
function describeCause({ readable, state, mayRead }: ProgressFacts, cause: RolloutCause): Change[] {
  const { type, id, name, verb, number, author, timeMs, manager, cluster } = cause;
  const [past] = readable([create(PastChangeSchema, { type, id, cluster, timeMs, actor: author })]);
  const patch = type === ConfigPatch.type ? state.peek(refOf(ConfigPatch, id)) : undefined;
  const isReadable = patch ? mayRead(patch.metadata) : past !== undefined;
  if (!isReadable) return [];
  const inHistory = past && { number, author: past.actor };
  return [create(ChangeSchema, { type, id, name, verb, timeMs, manager, ...inHistory })];
}
