// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when the Jobs of a cluster's hooks run.
 *
 * A run is stored before its `before` Job is created, and stays until its `after` Job has succeeded.
 * A hook has one run at a time for the cluster or for a machine, so its two Jobs keep their order.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { JobResult } from "../../../adapters/kubernetes/jobs.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type HookMachine,
  HookMachineSchema,
  type HookRun,
  HookRun_Phase as Phase,
  HookRunSchema,
} from "../../../proto/gen/batuta/hook_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { AWAY_MS, HOOK_RETRY_MS } from "../../safety/timers.ts";
import type { Hook } from "../../safety/guards/hook_syntax.ts";

/** A machine that is down, or that waits only for the hooks. */
export interface HookRequest {
  readonly id: string;
  readonly node: string;
  readonly request: string;
}

/** The inputs of the decision. */
export interface RunFacts {
  readonly runs: readonly HookRun[];
  readonly hooks: readonly Hook[];
  readonly skipped: readonly string[];
  readonly requests: readonly HookRequest[];
  /** The machines of the runs that stay in the cluster and are not ready. */
  readonly unready: ReadonlySet<string>;
  readonly nowMs: number;
}

/** The `after` Job of a skipped hook is given up after this many failures. */
const ATTEMPTS_IF_SKIPPED = 3;

/** The maximum length of a Job's output in a reason, in characters. */
const MAX_FAILURE_LENGTH = 256;

const NO_FAILURE = { failure: "", failedAttempts: 0, retryAt: undefined };

/** Moves the stored runs on, and adds those that the machines need. */
export function planRuns(facts: RunFacts): HookRun[] {
  const { hooks, skipped, requests, nowMs } = facts;
  const runs = facts.runs.flatMap((run) => advance(run, facts) ?? []);
  if (findClusterWait(runs, facts) !== undefined) return runs;
  for (
    const { name, scope, before, after } of hooks.filter(({ name }) => !skipped.includes(name))
  ) {
    for (const { id, node } of requests) {
      const subject = scope === "machine" ? { machine: id, node } : { machine: "" };
      if (runs.some((run) => run.hook === name && run.machine === subject.machine)) continue;
      const started = timestampFromMs(nowMs);
      const run = create(HookRunSchema, {
        hook: name,
        ...subject,
        started,
        beforeJob: before,
        afterJob: after,
      });
      runs.push({ ...run, machines: listMachines(run, facts) });
    }
  }
  return runs;
}

function advance(stored: HookRun, facts: RunFacts): HookRun | undefined {
  const hook = findHook(stored, facts.hooks);
  const isSkipped = facts.skipped.includes(stored.hook);
  // An edit corrects a Job that fails.
  const run = { ...stored, afterJob: hook?.after || stored.afterJob };
  const isJobRunning = run.phase !== Phase.ACTIVE && run.retryAt === undefined;
  if (run.phase === Phase.AFTER) {
    const isGivenUp = isSkipped && run.failedAttempts >= ATTEMPTS_IF_SKIPPED;
    return isGivenUp && !isJobRunning ? undefined : run;
  }
  const machines = listMachines(run, facts);
  if (machines.length === 0 && !isJobRunning) {
    return { ...run, machines, phase: Phase.AFTER, beforeJob: "", ...NO_FAILURE };
  }
  return { ...run, machines, ...run.phase === Phase.BEFORE && hook && { beforeJob: hook.before } };
}

/** A hook whose scope has changed is another hook. */
function findHook(run: HookRun, hooks: readonly Hook[]): Hook | undefined {
  const runScope = run.machine === "" ? "cluster" : "machine";
  return hooks.find(({ name, scope }) => name === run.hook && scope === runScope);
}

/** A canceled operation can end while its machine is still down. */
function listMachines(run: HookRun, { requests, unready, nowMs }: RunFacts): HookMachine[] {
  const present = requests.filter(({ id }) => run.machine === "" || run.machine === id)
    .map(({ id, request }) => create(HookMachineSchema, { id, request }));
  const returning = run.machines
    .filter(({ id }) => unready.has(id) && !present.some((each) => each.id === id))
    .map((each) => ({ ...each, released: each.released ?? timestampFromMs(nowMs) }))
    .filter(({ released }) => nowMs - instantMs(released) < AWAY_MS);
  return [...present, ...returning];
}

/** Whether the Job of the run's phase is to be created or polled now. */
export function isDue(run: HookRun, facts: RunFacts): boolean {
  if (run.phase === Phase.ACTIVE) return false;
  if (run.retryAt === undefined) return true;
  const isTurnedOff = facts.skipped.includes(run.hook) || findHook(run, facts.hooks) === undefined;
  if (run.phase === Phase.BEFORE && isTurnedOff) return false;
  return facts.nowMs >= instantMs(run.retryAt);
}

/** The run after a poll of its Job; absent if it is complete. */
export function withResult(run: HookRun, result: JobResult, nowMs: number): HookRun | undefined {
  switch (result.kind) {
    case "running":
      return { ...run, retryAt: undefined };
    case "passed":
      if (run.phase === Phase.AFTER) return undefined;
      return { ...run, phase: Phase.ACTIVE, beforeJob: "", ...NO_FAILURE };
    case "failed":
      return {
        ...run,
        failure: redactParameters(result.output || result.reason).slice(-MAX_FAILURE_LENGTH),
        failedAttempts: run.failedAttempts + 1,
        retryAt: timestampFromMs(nowMs + HOOK_RETRY_MS),
      };
  }
}

/** Why no further machine may go down: a Job has failed, or an `after` Job has no result yet. */
export function findClusterWait(
  runs: readonly HookRun[],
  { hooks, skipped }: Pick<RunFacts, "hooks" | "skipped">,
): Reason | undefined {
  const awaited = runs.filter((run) => !skipped.includes(run.hook))
    .filter((run) => run.phase === Phase.AFTER || findHook(run, hooks) !== undefined);
  const failed = awaited.find(({ failedAttempts }) => failedAttempts > 0);
  if (failed) return DisruptionReason.HookFailed(`${describeJob(failed)} fails: ${failed.failure}`);
  const ending = awaited.find(({ phase }) => phase === Phase.AFTER);
  return ending && DisruptionReason.WaitingForHook(describeJob(ending));
}

/** Names the Job of a run's phase in a message. */
export function describeJob(
  { hook, phase, node }: Pick<HookRun, "hook" | "phase" | "node">,
): string {
  return `the "${Phase[phase].toLowerCase()}" Job of hook "${hook}"${node && ` for node ${node}`}`;
}
