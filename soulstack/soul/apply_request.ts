// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the tasks of one request on the agent in order, and emits one event per task. Handles
 * `onchanges`, `onfail`, retries, and constant `changed_when` and `failed_when` values. After a
 * failure, only tasks whose `onfail` names a failed task still run.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { systemClock } from "../../lib/base/clock.ts";
import {
  type ApplyRequest,
  type RenderedTask,
  RunStatus,
  type TaskEvent,
  TaskEventSchema,
  type TaskProgress,
  TaskProgressSchema,
  TaskStatus,
  Verdict,
} from "../../proto/gen/soul/keeper_pb.ts";
import { NARROWED_FILE } from "../destiny/modules/file_states.ts";
import { parseDurationMs } from "../destiny/modules/forms.ts";
import { attempt, type Outcome, outcomeOf, recordUnknownEffects, type Run } from "./attempt.ts";
import { MAX_TIMER_MS } from "./host/deadline.ts";

const DEFAULT_RETRY_DELAY_MS = 5000;

function isFailed({ status }: Outcome): boolean {
  return status === TaskStatus.FAILED || status === TaskStatus.TIMED_OUT;
}

/** Applies constant `changed_when` and `failed_when` values. Neither overrides a timeout. */
function applyConstantConditions(task: RenderedTask, outcome: Outcome): Outcome {
  const { error, ...rest } = outcome;
  if (
    outcome.isMalformed ||
    ![TaskStatus.OK, TaskStatus.CHANGED, TaskStatus.FAILED].includes(outcome.status)
  ) return outcome;
  // A command that `creates`, `unless` or `onlyif` skipped has not run.
  if (outcome.result.skipped) return outcome;
  if (error && task.failedVerdict !== Verdict.NEVER) return outcome;
  if (task.failedVerdict === Verdict.ALWAYS) {
    return {
      ...rest,
      status: TaskStatus.FAILED,
      error: { code: "task.failed_when", message: "failed_when is true" },
    };
  }
  const isChanged = task.changedVerdict === Verdict.UNSPECIFIED
    ? outcome.changes.length > 0
    : task.changedVerdict === Verdict.ALWAYS;
  return {
    ...rest,
    status: isChanged ? TaskStatus.CHANGED : TaskStatus.OK,
    result: { ...outcome.result, ...error && { ignored_error: error.message } },
  };
}

async function runWithRetries(task: RenderedTask, run: Run): Promise<Outcome> {
  let outcome = outcomeOf(TaskStatus.UNSPECIFIED);
  for (let count = 1;; count++) {
    const last = await attempt(task, run);
    // Keep the changes of failed attempts, so that they still trigger `onchanges`.
    outcome = applyConstantConditions(task, {
      ...last,
      changes: [...new Set([...outcome.changes, ...last.changes])],
      diff: outcome.diff + last.diff,
    });
    if (!isFailed(outcome) || outcome.isMalformed || run.isDryRun || count >= task.retryCount) {
      return outcome;
    }
    await systemClock.sleep(
      Math.min(parseDurationMs(task.retryDelay) ?? DEFAULT_RETRY_DELAY_MS, MAX_TIMER_MS),
      run.signal,
    );
    if (run.signal.aborted) return { ...outcome, status: TaskStatus.CANCELLED };
  }
}

/** Returns the outcome of a task that `onchanges` or `onfail` prevents from running, if any. */
function checkRequisites(
  task: RenderedTask,
  earlier: readonly Outcome[],
  run: Run,
): Outcome | undefined {
  const wrong = [...task.onchangesIdx, ...task.onfailIdx].find((index) =>
    index < -1 || index >= earlier.length
  );
  if (wrong !== undefined) {
    return {
      ...outcomeOf(TaskStatus.FAILED),
      error: {
        code: "task.requisite_invalid",
        message:
          `The onchanges or onfail index ${wrong} is not an earlier task of this request, so the task that depends on it cannot run`,
      },
    };
  }
  const unmet = [
    { indexes: task.onchangesIdx, holds: ({ status }: Outcome) => status === TaskStatus.CHANGED },
    { indexes: task.onfailIdx, holds: isFailed },
  ].filter(({ indexes, holds }) =>
    indexes.length > 0 && !indexes.flatMap((index) => earlier[index] ?? []).some(holds)
  );
  if (unmet.length === 0) return undefined;
  const skipped = outcomeOf(TaskStatus.SKIPPED);
  if (!unmet.every(({ indexes }) => indexes.some((index) => earlier[index]?.unpredictable))) {
    return skipped;
  }
  recordUnknownEffects(task, run);
  return {
    ...skipped,
    unpredictable: "This task depends on a task whose result a dry run cannot predict",
  };
}

function eventOf(task: RenderedTask, outcome: Outcome): TaskEvent {
  const { status, error, changes, diff, warnings, unpredictable } = outcome;
  const hidden = "Hidden by no_log";
  return create(TaskEventSchema, {
    status,
    noLog: task.noLog,
    planIndex: task.planIndex,
    // Sent even with no_log: later tasks and conditions need it, and the receiver never shows it.
    registerData: {
      changed: status === TaskStatus.CHANGED,
      failed: isFailed(outcome),
      timed_out: status === TaskStatus.TIMED_OUT,
      skipped: status === TaskStatus.SKIPPED,
      ...outcome.result,
    },
    ...task.noLog
      ? {
        unpredictable: unpredictable && hidden,
        warnings: warnings.filter((each) => each === NARROWED_FILE),
      }
      : { changes, diff, warnings, unpredictable },
    ...error &&
      {
        error: {
          code: error.code,
          message: task.noLog ? hidden : error.message,
          module: task.module,
        },
      },
  });
}

export async function applyRequest(
  { applyId, passage, tasks }: ApplyRequest,
  run: Run,
  emit: (event: TaskEvent) => void,
  emitProgress?: (progress: TaskProgress) => void,
): Promise<RunStatus> {
  let progressCount = 0;
  const outcomes: Outcome[] = [];
  let status = RunStatus.SUCCESS;
  for (const [taskIdx, task] of tasks.entries()) {
    const startMs = performance.now();
    const reportProgress = (note: string) => {
      if (task.noLog) return;
      const number = progressCount++;
      emitProgress?.(create(TaskProgressSchema, { applyId, passage, taskIdx, number, note }));
    };
    let outcome: Outcome;
    if (run.signal.aborted) outcome = outcomeOf(TaskStatus.CANCELLED);
    else if (status === RunStatus.FAILED && task.onfailIdx.length === 0) {
      outcome = outcomeOf(TaskStatus.SKIPPED);
    } else {outcome = checkRequisites(task, outcomes, run) ??
        await runWithRetries(task, { ...run, reportProgress });}
    outcomes.push(outcome);
    if (isFailed(outcome)) status = RunStatus.FAILED;
    if (outcome.status === TaskStatus.CANCELLED) status = RunStatus.CANCELLED;
    emit({
      ...eventOf(task, outcome),
      applyId,
      passage,
      taskIdx,
      durationMs: Math.round((performance.now() - startMs) * 10) / 10,
    });
  }
  return status;
}
