// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sums the records of a cluster's machines up into one Rollout for each change. A Rollout is written
 * only when its outcome changes, so its writes do not grow with the machines.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { shortHash } from "./desired_changes.ts";
import {
  isDone,
  isFailing,
  isRolledBack,
  isUnfinished,
  type RolloutKey,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type RolloutSpec,
  RolloutSpec_MachineSchema,
  RolloutSpec_Outcome as Outcome,
  RolloutSpecSchema,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  continues,
  isAwaited,
  latestRollouts,
  type Participant,
  participantsByChange,
  participantsOf,
} from "../../../resources/rollout/participants.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

/** Ended rollouts that a cluster keeps. @limit Server */
const MAX_ENDED = 20;

/**
 * The machines record a change one after another. If the first ones have nothing to do, the rollout
 * is stored only when no further machine has followed for this long.
 */
const GATHERING_MS = 1_000;

const FINAL: readonly Outcome[] = [Outcome.SUCCEEDED, Outcome.PARTIAL, Outcome.SUPERSEDED];

/** The stored rollouts that stay, and the new ones, which have no cause yet. */
interface PlannedRollouts {
  readonly rollouts: RolloutSpec[];
  readonly added: RolloutSpec[];
  readonly retryAfterMs: number | undefined;
}

/** Starts, updates and ends the rollouts of a cluster. */
export function planRollouts(
  stored: readonly RolloutSpec[],
  statuses: readonly Resource<typeof MachineRolloutStatus>[],
  nowMs: number,
): PlannedRollouts {
  const [byChange, latest] = [participantsByChange(statuses), latestRollouts(stored)];
  const next = new Map(stored.map((rollout) => [rollout.id, rollout]));
  const prunedMs = instantMs(listEnded(stored).at(-MAX_ENDED)?.ended);
  const added: RolloutSpec[] = [];
  let retryAfterMs: number | undefined;
  for (const key of new Set([...latest.keys(), ...byChange.keys()])) {
    const [last, all = []] = [latest.get(key), byChange.get(key)];
    if (last !== undefined && continues(last, all)) {
      next.set(last.id, withOutcome(last, participantsOf(last, all), nowMs));
      continue;
    }
    const coveredMs = last ? instantMs(last.ended) : prunedMs;
    const fresh = all.filter(({ record }) =>
      isAwaited(record) || instantMs(record.queued) > coveredMs
    );
    if (fresh.length === 0) continue;
    const isRecent = fresh.some(({ record }) =>
      Math.abs(nowMs - instantMs(record.queued)) < GATHERING_MS
    );
    if (isRecent && !fresh.some(({ record }) => isAwaited(record))) retryAfterMs = GATHERING_MS;
    else added.push(withOutcome(start(key, fresh, last), fresh, nowMs));
  }
  const surplus = new Set(listEnded([...next.values(), ...added]).slice(0, -MAX_ENDED));
  const stays = (rollout: RolloutSpec): boolean => !surplus.has(rollout);
  return { rollouts: [...next.values()].filter(stays), added: added.filter(stays), retryAfterMs };
}

/** Oldest first. */
function listEnded(rollouts: readonly RolloutSpec[]): RolloutSpec[] {
  return rollouts.filter(({ ended }) => ended).sort((a, b) =>
    instantMs(a.ended) - instantMs(b.ended)
  );
}

function start(
  key: RolloutKey,
  participants: readonly Participant[],
  last: RolloutSpec | undefined,
): RolloutSpec {
  const startedMs = Math.min(...participants.map(({ record }) => instantMs(record.queued)));
  return create(RolloutSpecSchema, {
    id: shortHash(`${key} ${startedMs} ${last?.id}`),
    change: participants[0]?.record.change,
    started: timestampFromMs(startedMs),
  });
}

function withOutcome(
  rollout: RolloutSpec,
  participants: readonly Participant[],
  nowMs: number,
): RolloutSpec {
  const records = participants.map(({ record }) => record);
  const outcome = outcomeOf(rollout, records);
  if (outcome === rollout.outcome) return rollout;
  // After a step of the clock, the end must still cover every record.
  const endedMs = Math.max(nowMs, ...records.map(({ queued }) => instantMs(queued)));
  const machines = participants.map(({ id, record: { phase, received } }) =>
    create(RolloutSpec_MachineSchema, { id, phase, hasReceived: received !== undefined })
  );
  return {
    ...rollout,
    outcome,
    ended: FINAL.includes(outcome) ? timestampFromMs(endedMs) : undefined,
    machines: outcome === Outcome.PROGRESSING ? [] : machines,
  };
}

function outcomeOf({ outcome }: RolloutSpec, records: readonly MachineRollout[]): Outcome {
  const unfinished = records.filter(isUnfinished);
  const awaited = unfinished.filter(({ isSkipped }) => !isSkipped);
  if (awaited.some(isRolledBack)) return Outcome.ROLLED_BACK;
  if (awaited.some((each) => isFailing(each) || each.phase === Phase.REJECTED)) {
    return Outcome.FAILED;
  }
  const withdrawn = records.filter((each) => each.isSuperseded && !isDone(each));
  // An edit reaches the records one after another, and is no retry of the earlier change.
  const isBeingWithdrawn = withdrawn.some(isRolledBack) &&
    awaited.every(({ phase }) => phase === Phase.QUEUED);
  if (awaited.length > 0) {
    return isBeingWithdrawn && outcome === Outcome.ROLLED_BACK ? outcome : Outcome.PROGRESSING;
  }
  if (unfinished.length > 0) return Outcome.PARTIAL;
  return records.length === 0 || withdrawn.length > 0 ? Outcome.SUPERSEDED : Outcome.SUCCEEDED;
}
