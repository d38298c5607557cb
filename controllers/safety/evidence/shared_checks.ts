// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shares the runs of a cluster's health checks among all controllers and machines, so that a wave
 * of any size costs the cluster the same few requests. A check has one run at a time.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { type HealthCheck, isObjectCheck, keyOfCheck } from "./check_syntax.ts";
import { type CheckCalls, runObjectCheck } from "./health_checks.ts";
import { listOnce } from "./object_checks.ts";
import {
  askPrometheus,
  type CheckResult,
  evaluateRequest,
  type PrometheusCall,
} from "./request_checks.ts";
import { readSampling, type Sampling } from "./sampling.ts";

/** The dependencies. Callers with the same `kubernetes` share their runs. */
export interface CheckPorts {
  readonly kubernetes: CheckCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

/** What a caller needs to know about one check. */
export interface CheckQuestion {
  readonly cluster: string;
  readonly target: KubernetesTarget | undefined;
  readonly check: HealthCheck;
  /** Only a run that started at or after this time counts. */
  readonly sinceMs: number;
  /** How long before this call a passed run may have started. */
  readonly maxAgeMs: number;
}

/** The result of a run that is fresh enough. */
export interface CheckAnswer {
  readonly result: CheckResult;
  /** It passes only with statuses that the cluster's operators wrote before `sinceMs`. */
  readonly isOutdated?: boolean;
  /** Set for a Prometheus query. */
  readonly sampling?: Sampling | undefined;
  /** Since when this server has not seen the check pass; absent if it passes. */
  readonly failingSinceMs?: number | undefined;
}

interface Run extends CheckAnswer {
  readonly startedMs: number;
  readonly endedMs: number;
  /** For a check that compares statuses with a time: whether it passes with that time. */
  readonly passesSince?: ((sinceMs: number) => Promise<boolean>) | undefined;
}

interface Entry {
  last?: Run;
  running?: Promise<Run> | undefined;
}

/** A check that has not passed runs again after this time, in ms. */
const RETRY_MS = 2_000;
/** Callers that ask within this time of each other share even a run that must be new, in ms. */
const SIMULTANEOUS_MS = 250;
/** The time limit of {@linkcode askCheckBriefly}, in ms. */
const BRIEF_MS = 10_000;
/** A run is forgotten after this time, in ms. */
const FORGET_MS = 120_000;

const ENTRIES = new WeakMap<CheckCalls, Map<string, Entry>>();

/** Runs a check, unless a recent run answers the question. Only an abort throws. */
export async function askCheck(
  ports: CheckPorts,
  question: CheckQuestion,
  signal: AbortSignal,
): Promise<CheckAnswer> {
  const askedMs = ports.clock.nowMs();
  const entry = entryOf(ports, `${question.cluster} ${keyOfCheck(question.check)}`, askedMs);
  const isFresh = ({ result, startedMs, endedMs }: Run): boolean =>
    startedMs >= Math.min(question.sinceMs, askedMs) && startedMs <= ports.clock.nowMs() &&
    (result.kind === "passed"
      ? askedMs - startedMs <= Math.max(question.maxAgeMs, SIMULTANEOUS_MS)
      : askedMs - endedMs < RETRY_MS);
  let run = entry.last && isFresh(entry.last) ? entry.last : undefined;
  while (run === undefined && entry.running !== undefined) {
    // The caller that started it may have been canceled.
    const shared = await entry.running.catch(() => undefined);
    signal.throwIfAborted();
    if (shared !== undefined && isFresh(shared)) run = shared;
  }
  run ??= await (entry.running = start(ports, question, entry.last, signal)
    .then((ended) => entry.last = ended).finally(() => entry.running = undefined));
  const { result, sampling, failingSinceMs, passesSince } = run;
  return {
    result,
    sampling,
    failingSinceMs,
    isOutdated: await passesSince?.(question.sinceMs) === false,
  };
}

/** Like {@linkcode askCheck}, for a caller that cannot wait long. A slow check has no answer. */
export async function askCheckBriefly(
  ports: CheckPorts,
  question: CheckQuestion,
  signal: AbortSignal,
): Promise<CheckAnswer> {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(BRIEF_MS)]);
  try {
    return await askCheck(ports, question, limited);
  } catch (error) {
    if (signal.aborted || !limited.aborted) throw error;
    return { result: { kind: "unanswered", cause: "it takes too long" } };
  }
}

function entryOf({ kubernetes }: CheckPorts, key: string, nowMs: number): Entry {
  const entries = ENTRIES.get(kubernetes) ?? new Map<string, Entry>();
  ENTRIES.set(kubernetes, entries);
  // The entries are in the order of their use.
  for (const [other, { last, running }] of entries) {
    if (running || last && Math.abs(nowMs - last.endedMs) < FORGET_MS) break;
    entries.delete(other);
  }
  const entry = entries.get(key) ?? {};
  entries.delete(key);
  entries.set(key, entry);
  return entry;
}

async function start(
  { kubernetes, clock }: CheckPorts,
  { target, check }: CheckQuestion,
  before: Run | undefined,
  signal: AbortSignal,
): Promise<Run> {
  const startedMs = clock.nowMs();
  const ended = (result: CheckResult): Run => ({
    result,
    startedMs,
    endedMs: clock.nowMs(),
    failingSinceMs: result.kind === "passed" ? undefined : before?.failingSinceMs ?? startedMs,
  });
  if (!isObjectCheck(check)) {
    const ask = (call: PrometheusCall) =>
      askPrometheus(kubernetes, target, { ...check, call }, signal);
    const [sampling, result] = await Promise.all([
      check.query && readSampling(ask, check.query.text, startedMs, before?.sampling),
      evaluateRequest(kubernetes, target, check, signal),
    ]);
    return { ...ended(result), sampling };
  }
  const list = target && listOnce(kubernetes, target, signal);
  const runSince = (sinceMs: number) =>
    runObjectCheck(check, list && { list, nowMs: startedMs, sinceMs }, signal);
  const run = ended(await runSince(0));
  const usesTime = check.preset !== undefined || /\bsince\b/.test(check.condition ?? "");
  if (run.result.kind !== "passed" || !usesTime) return run;
  // Kubernetes has whole seconds, and the machines of a wave share one of them.
  const bySecond = new Map<number, Promise<boolean>>();
  const passesSince = (sinceMs: number): Promise<boolean> => {
    const second = Math.floor(sinceMs / 1_000);
    const passes = bySecond.get(second) ??
      runSince(second * 1_000).then(({ kind }) => kind === "passed");
    bySecond.set(second, passes);
    return passes;
  };
  return { ...run, passesSince };
}
