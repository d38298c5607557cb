// SPDX-License-Identifier: AGPL-3.0-or-later

/** Observes a machine as freshly as its stabilization period requires. @module */

import { observe, type Observed, type Observing, WATCHED_MS } from "./gate.ts";
import { advance, isMidPeriod, type Progress, remainingMs, type Verdict } from "./stabilization.ts";
import { type OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";
import { periodMsOf, probeOverlapMsOf, unaffectedInstancesOf } from "./period.ts";

/** Observations that are further apart do not prove continuous health, in ms. */
export const MAX_GAP_MS = 120_000;

/** A machine that has not passed after this time, counted within one boot, may need a fix, in ms. */
const OVERDUE_MS = 60_000;

/** What a machine is judged by. */
export interface Question {
  /** Identifies the last call to the machine. Evidence from before it does not count. */
  readonly call: string;
  /** The checks that failed before. */
  readonly tolerated?: readonly string[] | undefined;
  /** Without it, the outcome checks are not run. With "new", the evidence can serve as one. */
  readonly baseline?: OutcomeBaseline | "new" | undefined;
  /** What the effect table expects of the change. The default is `any`. */
  readonly impact?: Impact | undefined;
  /** Probes wait for the verdict, and may begin before the period ends. */
  readonly overlapsProbes?: boolean | undefined;
  /** The machine has passed, so watches are enough to find a new failure. */
  readonly hasPassed?: boolean;
  /** Called when a watch reports a change of the evidence. */
  readonly onChange?: (() => void) | undefined;
}

/** The observations of one boot since one call. */
export interface Series {
  readonly call: string;
  readonly boot: string;
  readonly firstObservedMs: number;
  readonly observedMs: number;
  readonly progress: Progress;
  readonly stabilizationMs: number;
  /** The expected impact, or `any` once the machine has shown a larger one. */
  readonly impact: Impact;
  readonly unaffectedInstances: string;
}

/** An observation, and what follows from it. */
export interface Assessment extends Observed {
  readonly series: Series;
  readonly verdict: Verdict;
  /** Watches have supplied the evidence. */
  readonly isWatched: boolean;
  /** The rest of the stabilization period; 0 if none is running. */
  readonly remainingMs: number;
  /** The part of the period, at its end, in which probes may run. */
  readonly overlapMs: number;
}

/** Continues a series. Only calls begin or end a stabilization period, because a watch may be dead. */
export async function assess(
  id: string,
  question: Question,
  last: Series | undefined,
  observing: Observing,
): Promise<Assessment> {
  const { clock } = observing.ports;
  const read = async (maxAgeMs: number): Promise<Assessment> => {
    const observed = await observe(id, observing, { ...question, maxAgeMs });
    return { ...extendSeries(last, question, observed, clock.nowMs()), isWatched: maxAgeMs > 0 };
  };
  if (question.hasPassed) return await read(WATCHED_MS);
  const mayWatch = last?.call === question.call && question.baseline !== "new" &&
    isMidPeriod(last.progress, last.stabilizationMs, clock.nowMs());
  if (!mayWatch) return await read(0);
  const watched = await read(WATCHED_MS);
  const hasBegunAgain = watched.series.progress.healthy?.sinceMs === watched.series.observedMs;
  return watched.verdict.isPassed || hasBegunAgain ? await read(0) : watched;
}

function extendSeries(
  last: Series | undefined,
  question: Question,
  observed: Observed,
  nowMs: number,
): Omit<Assessment, "isWatched"> {
  const { call, tolerated = [], overlapsProbes } = question;
  const { observation, boot, maintenance, evidence } = observed;
  const isContinuous = last?.call === call && last.boot === boot &&
    Math.abs(nowMs - last.observedMs) <= MAX_GAP_MS;
  const { progress: before = {}, firstObservedMs = nowMs } = isContinuous ? last : {};
  const impact = observedImpactOf(isContinuous ? last : undefined, question, observed);
  const stabilizationMs = periodMsOf(maintenance, evidence.isControlPlane, impact);
  const criteria = { tolerated, stabilizationMs, impact };
  const { progress, verdict } = advance(before, observation, criteria, nowMs);
  // A healthy machine is not late merely because the user has set a long period.
  const usualMs = Math.max(OVERDUE_MS, progress.healthy === undefined ? 0 : 2 * stabilizationMs);
  const isOverdue = !verdict.isPassed && nowMs - firstObservedMs >= usualMs;
  const restMs = remainingMs(progress, stabilizationMs, nowMs);
  const overlapMs = overlapsProbes ? probeOverlapMsOf(stabilizationMs, impact) : 0;
  const mayProbe = verdict.isPassed ? overlapMs > 0 : restMs > 0 && restMs <= overlapMs;
  return {
    ...observed,
    series: {
      call,
      boot,
      firstObservedMs,
      observedMs: nowMs,
      progress,
      stabilizationMs,
      impact,
      unaffectedInstances: unaffectedInstancesOf(observation, impact),
    },
    verdict: {
      ...verdict,
      ...isOverdue && { isOverdue },
      ...mayProbe && { probePeriod: String(progress.healthy?.sinceMs) },
    },
    remainingMs: restMs,
    overlapMs,
  };
}

/** A short period holds only while the machine behaves as the effect table says. */
function observedImpactOf(
  last: Series | undefined,
  { impact = "any" }: Question,
  { observation, evidence }: Observed,
): Impact {
  // Without mirror pods, only Talos's slow poll shows that a static pod has crashed.
  if (evidence.node === undefined) return "any";
  if (last === undefined) return impact;
  const hasRestarted = last.unaffectedInstances !== unaffectedInstancesOf(observation, impact);
  return hasRestarted ? "any" : last.impact;
}
