// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts how long each operation has not advanced.
 *
 * A task advances when it ends, or reaches a step that it never had, so a retry is no progress. An
 * operation whose machines all wait for their turn advances with any other. Only listening time
 * counts. It is stored every few minutes, so a restart of the server loses little of it.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { listenedMs, type Moment } from "../../../lib/base/listening.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type ProgressDeadlineStatusSpec_Operation as Timer,
  ProgressDeadlineStatusSpec_OperationSchema as TimerSchema,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import type { Hold } from "../../../resources/maintenance/hold.ts";
import type { UnfinishedOperation } from "./unfinished.ts";

/** The inputs of {@linkcode planTimers}. */
export interface DeadlineFacts extends Moment {
  readonly operations: readonly UnfinishedOperation[];
  readonly stored: readonly Timer[];
  readonly deadlineMs: number;
  /** Changes when a user retries failed rollouts, which starts their time again. */
  readonly attempt: string;
}

/** The interval at which the time without progress is stored, in ms. */
const STORE_MS = 5 * 60_000;
/** The step of a task that has ended. */
const ENDED = 0xffff_ffff;

/** One of these does not start before the others have ended. */
const EXCLUSIVE: readonly UnfinishedOperation["kind"][] = ["talos", "kubernetes", "rotation"];

/** The timers of the operations, in their order. */
export function planTimers(facts: DeadlineFacts): Timer[] {
  const { operations, stored, deadlineMs, attempt, nowMs } = facts;
  const all = operations.map((operation) => {
    const before = stored.find(({ key }) => key === operation.key);
    return { operation, before, ...advance(operation, before?.steps ?? {}) };
  });
  const hasAnyAdvanced = all.some(({ hasAdvanced }) => hasAdvanced) ||
    stored.some(({ key }) => operations.every((operation) => operation.key !== key));
  return all.map(({ operation, before, steps, hasAdvanced }) => {
    const { key, kind, rollout = "" } = operation;
    const timer = create(TimerSchema, { key, kind, rollout, steps, attempt });
    const startsAgain = before === undefined || before.attempt !== attempt || hasAdvanced ||
      hasAnyAdvanced && isQueued(operation);
    const sinceMs = before?.counted ? instantMs(before.counted) : nowMs;
    const uncountedMs = Math.max(0, listenedMs(facts, sinceMs));
    const idleMs = startsAgain ? 0 : before.idleMs + uncountedMs;
    const isExceeded = idleMs >= deadlineMs;
    const hold = findOwnHold(operation) ?? findHoldAhead(operation, operations);
    if (hold !== undefined) {
      // Windows that are shorter than the deadline add up, and the end of one withdraws no call.
      return hold.kind === "window" ? { ...timer, idleMs, isExceeded } : timer;
    }
    const isStored = !startsAgain && before.counted !== undefined && sinceMs <= nowMs &&
      before.isExceeded === isExceeded && (isExceeded || uncountedMs < STORE_MS);
    return isStored
      ? { ...timer, idleMs: before.idleMs, counted: before.counted, isExceeded }
      : { ...timer, idleMs, counted: timestampFromMs(Math.floor(nowMs)), isExceeded };
  });
}

function advance({ tasks }: UnfinishedOperation, before: Timer["steps"]) {
  const steps = Object.fromEntries(Object.keys(before).map((id) => [id, ENDED]));
  for (const { id, step } of tasks) steps[id] = Math.max(step, before[id] ?? 0);
  const hasAdvanced = Object.entries(steps).some(([id, step]) => step > (before[id] ?? 0));
  return { steps, hasAdvanced };
}

function isQueued({ tasks }: UnfinishedOperation): boolean {
  return tasks.every((task) => task.isQueued);
}

/** A queued machine may be waiting for a held one, but a machine that has started is on its own. */
function findOwnHold({ tasks }: UnfinishedOperation): Hold | undefined {
  const isWorking = tasks.some((task) => !task.isQueued && task.hold === undefined);
  return isWorking ? undefined : tasks.find(({ hold }) => hold)?.hold;
}

function findHoldAhead(
  operation: UnfinishedOperation,
  all: readonly UnfinishedOperation[],
): Hold | undefined {
  if (!EXCLUSIVE.includes(operation.kind) || !isQueued(operation)) return undefined;
  return all.filter(({ kind }) => EXCLUSIVE.includes(kind)).map(findOwnHold).find(Boolean);
}
