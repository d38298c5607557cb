// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What the cluster's health checks say about a change, compared with their baseline.
 *
 * A check judges the whole cluster, so its failure has no verdict while an operation has a machine
 * down, or the cluster still recovers from that. The check is awaited instead.
 *
 * A check judges a change only if it passed before, but every check guards a reboot.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { sh } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type ClusterDisruptionsSpec,
  DisruptionPurpose,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type HealthCheckBaseline,
  HealthCheckBaselineSchema,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import { SUSPECT_MS } from "../timers.ts";
import { type HealthCheck, isObjectCheck, keyOfCheck } from "./check_syntax.ts";
import { type Finding, MAX_MESSAGE_LENGTH, type Observation } from "./checks.ts";
import type { CheckAnswer } from "./shared_checks.ts";
import { lacksSamples, queryWaitMsOf } from "./sampling.ts";

/** A health check may fail for this long after a node is uncordoned. @limit Rollouts */
const RECOVERY_MS = 60_000;
/**
 * The same for a preset, and for a condition after a reboot. Storage may have to rebuild replicas.
 *
 * @limit Rollouts
 */
const REBUILD_MS = 30 * 60_000;

/** A check with its answer. */
export type AnsweredCheck = CheckAnswer & { readonly check: HealthCheck };

/** The machine before its change. */
export interface BeforeChange {
  /** The baselines of the changes that are still being judged. */
  readonly earlier: readonly HealthCheckBaseline[];
  readonly boot: string;
  readonly nowMs: number;
}

/** The machine after its change. */
export interface AfterChange {
  readonly machine: string;
  readonly cluster: string;
  readonly before: HealthCheckBaseline;
  /** When the machine got its last configuration; 0 if that is not known. */
  readonly configuredMs: number;
  readonly disruptions: ClusterDisruptionsSpec | undefined;
  readonly boot: string;
  readonly nowMs: number;
}

/** Records the results before a change. A check that fails or has no answer is left out. */
export function baselineOfChecks(
  answers: readonly AnsweredCheck[],
  { earlier, boot, nowMs }: BeforeChange,
): HealthCheckBaseline {
  const baseline = create(HealthCheckBaselineSchema, { boot, time: timestampFromMs(nowMs) });
  for (const { check, result: { kind } } of answers) {
    const key = keyOfCheck(check);
    if (kind === "passed") baseline.passed.push(key);
    else if (earlier.some(({ passed, broken }) => [...passed, ...broken].includes(key))) {
      baseline.broken.push(key);
    }
  }
  return baseline;
}

/** The time that the evidence of a check must not predate. */
export function changeMsOf(after: AfterChange): number {
  const { machine, before, configuredMs, disruptions } = after;
  const ownReturnMs = disruptions?.lastMachine === machine ? returnMsOf(after) : 0;
  return Math.max(instantMs(before.time), configuredMs, ownReturnMs);
}

/** When the machine that was down last came back; 0 if the checks have passed since. */
function returnMsOf({ disruptions }: AfterChange): number {
  return Math.max(0, instantMs(disruptions?.lastMachineUntil) - SUSPECT_MS);
}

/** The findings of the checks that the baseline has, and the first check that is awaited. */
export function judgeChecks(
  answers: readonly AnsweredCheck[],
  after: AfterChange,
): Pick<Observation, "findings" | "awaited"> {
  const verdicts = answers.map((answer) => judge(answer, after));
  const awaited = verdicts.find((verdict) => typeof verdict === "string");
  return {
    findings: verdicts.filter((verdict) => typeof verdict === "object"),
    ...awaited !== undefined && { awaited: awaited.slice(0, 2 * MAX_MESSAGE_LENGTH) },
  };
}

/** Whether a query fails on samples from before the change. */
function failsOnOldSamples(
  { result, sampling, failingSinceMs = Infinity }: AnsweredCheck,
  after: AfterChange,
): boolean {
  if (result.kind !== "failed" || sampling === undefined) return false;
  const changeMs = changeMsOf(after);
  if ((sampling.lastScrapes?.newestMs ?? Infinity) < changeMs) return true;
  // A rollback or a fix does not remove the bad samples from the range.
  const lingersMs = Math.max(sampling.rangeMs, queryWaitMsOf(sampling));
  return failingSinceMs < changeMs && Math.abs(after.nowMs - changeMs) < lingersMs;
}

/** A finding, why the check is awaited, or `undefined` if it lets the machine pass. */
function judge(answer: AnsweredCheck, after: AfterChange): Finding | string | undefined {
  const { check, result, isOutdated, sampling } = answer;
  const [title, changeMs] = [`health check "${check.name}"`, changeMsOf(after)];
  const advice =
    `, or edit the check with "${sh`batuta ctl cluster set ${after.cluster} --health-checks CHECKS`}"`;
  const waitsForSamples = `${title} waits for samples from after the change; wait${advice}`;
  if (result.kind === "passed") {
    if (isOutdated) return `${title} waits for a status from after the change; wait${advice}`;
    return lacksSamples(sampling, changeMs, after.nowMs) ? waitsForSamples : undefined;
  }
  const state = result.kind === "failed" ? `${title} fails` : `${title} has no answer`;
  const downtime = describeDowntime(check, after);
  if (downtime !== undefined) {
    return `${state} ${downtime}: ${result.cause.slice(0, MAX_MESSAGE_LENGTH)}; wait${advice}`;
  }
  if (failsOnOldSamples(answer, after)) return waitsForSamples;
  const finding = { check: "health-checks", item: keyOfCheck(check) } as const;
  if (result.kind === "failed" && after.before.passed.includes(finding.item)) {
    return { ...finding, message: `${state}: ${result.cause}`.slice(0, MAX_MESSAGE_LENGTH) };
  }
  const cause = result.cause.slice(0, MAX_MESSAGE_LENGTH / 2);
  return { ...finding, message: `${state}: ${cause}; fix that${advice}`, isInconclusive: true };
}

/** The operation that has a machine down, or has just ended. A requested drain has no end to wait for. */
function describeDowntime(check: HealthCheck, after: AfterChange): string | undefined {
  const { machine, before, disruptions, boot, nowMs } = after;
  const baselineMs = instantMs(before.time);
  const down = disruptions?.grants.find(({ purpose }) => purpose !== DisruptionPurpose.DRAIN);
  const nameOf = (id: string): string => id === machine ? "the machine" : id;
  if (down !== undefined) return `while ${nameOf(down.machine)} is drained or down`;
  const { lastMachine = "" } = disruptions ?? {};
  const mayHaveRebooted = lastMachine !== machine || boot !== before.boot;
  const mayRebuild = isObjectCheck(check) && (check.preset !== undefined || mayHaveRebooted);
  const returnMs = returnMsOf(after);
  return returnMs >= baselineMs && nowMs - returnMs < (mayRebuild ? REBUILD_MS : RECOVERY_MS)
    ? `after ${nameOf(lastMachine)} was drained or down, and may still recover`
    : undefined;
}
