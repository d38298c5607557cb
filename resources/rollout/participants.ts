// SPDX-License-Identifier: AGPL-3.0-or-later

/** Joins a Rollout with the records of its machines. @module */

import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type RolloutSpec,
} from "../../proto/gen/batuta/rollout_record_pb.ts";
import type { MachineRolloutStatus } from "./rollout.ts";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import { isUnfinished, keyOfChange, type RolloutKey } from "./machine_rollouts.ts";

/** A machine and its record in one rollout. */
export interface Participant {
  readonly id: string;
  readonly record: MachineRollout;
}

/** By change, the latest record of each machine. */
export function participantsByChange(
  statuses: Iterable<Resource<typeof MachineRolloutStatus>>,
): Map<RolloutKey, Participant[]> {
  const byChange = new Map<RolloutKey, Participant[]>();
  for (const { metadata: { id }, spec } of statuses) {
    const latest = new Map(spec.rollouts.map((record) => [keyOfChange(record.change), record]));
    for (const [key, record] of latest) {
      if (!byChange.has(key)) byChange.set(key, []);
      byChange.get(key)?.push({ id, record });
    }
  }
  return byChange;
}

/** By change, its latest rollout. */
export function latestRollouts(rollouts: readonly RolloutSpec[]): Map<RolloutKey, RolloutSpec> {
  const sorted = rollouts.toSorted((a, b) => instantMs(a.started) - instantMs(b.started));
  return new Map(sorted.map((rollout) => [keyOfChange(rollout.change), rollout]));
}

/** Leaves out the machines that have finished an earlier rollout of the same change. */
export function participantsOf(
  { started }: RolloutSpec,
  ofChange: readonly Participant[] = [],
): Participant[] {
  return ofChange.filter(({ record }) =>
    hasWorkLeft(record) || instantMs(record.queued) >= instantMs(started)
  );
}

/** A machine that fails after its health gate has nothing left to receive. */
export function hasWorkLeft(record: MachineRollout): boolean {
  return isUnfinished(record) && record.phase !== Phase.DEGRADED;
}

/** Whether the rollout has to wait for this machine. */
export function isAwaited(record: MachineRollout): boolean {
  return hasWorkLeft(record) && !record.isSkipped;
}

/** An ended rollout continues with a late rollback, and when a skipped machine is available again. */
export function continues({ ended }: RolloutSpec, all: readonly Participant[]): boolean {
  return ended === undefined ||
    all.some(({ record }) => isAwaited(record) && instantMs(record.queued) <= instantMs(ended));
}
