// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies a network change in Talos's try mode. The machine rolls the change back unless the server
 * confirms it, and the server confirms only after it has opened a new connection to the
 * machine with the new settings.
 *
 * No other configuration is sent during try mode: an apply stops the rollback timer, and a second
 * try would roll back to the first one.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  hasListenedSince,
  listenedMs,
  type Moment,
  stalledMs,
} from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import { type ConfigTrial, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";

/**
 * Which configuration a machine reports as active. `none` means that it did not answer. With
 * `early` and `unresolved` it has the wanted one, but its checks have not run yet, or its DNS
 * lookups fail.
 */
export type TrialAnswer = "wanted" | "early" | "unresolved" | "other" | "none";

/** The inputs of the next try mode step. */
export interface TrialFacts extends Moment {
  readonly answer: TrialAnswer;
  /** The desired configuration has changed since try mode began. */
  readonly isOutdated: boolean;
}

/** The next step. `overdue`: the machine is still unreachable after its rollback timeout. */
export type TrialDecision =
  | { readonly kind: "tell" | "wait"; readonly trial: ConfigTrial; readonly waiting: Reason }
  | { readonly kind: "confirm" | "drop" | "fail" | "overdue" };

/**
 * Network changes take effect with a delay, so replies count only after this fraction of the
 * timeout.
 */
const QUIET_PART = 1 / 6;
/**
 * The machine's rollback timer starts later than the server's, by at most the duration of a call.
 */
const MARGIN_MS = 10_000;
/** A rollback proves nothing if the server stalled for half of the timeout, and for this long. */
const TOLERATED_STALL_MS = 5_000;

const MAX_ATTEMPTS = 3;

/** The error message for a change that was rolled back. */
export function trialFailure({ lengthMs, step }: ConfigTrial): string {
  if (step === TrialStep.UNRESOLVED) {
    return "The machine could not resolve host names with this configuration and rolled it back " +
      `after ${printDuration(lengthMs / 1000)}: fix or remove the patch that changes its ` +
      'nameservers or routes, or run "batuta ctl cluster set CLUSTER --skip-probes dns" and edit the patch';
  }
  return "The machine was unreachable with this configuration and rolled it back after " +
    `${printDuration(lengthMs / 1000)}: fix or remove the patch that changes its network, ` +
    'or raise the try mode timeout with "batuta ctl cluster set CLUSTER --trial DURATION"';
}

/** Whether the tried configuration has had time to take effect. */
export function isTrialInEffect({ step, since, lengthMs }: ConfigTrial, nowMs: number): boolean {
  return step !== TrialStep.DUE && nowMs >= instantMs(since) + lengthMs * QUIET_PART;
}

/** Plans the next step while try mode is in progress. */
export function planTrial(trial: ConfigTrial, facts: TrialFacts): TrialDecision {
  const { answer, isOutdated, nowMs } = facts;
  const { step, lengthMs } = trial;
  const sinceMs = instantMs(trial.since);
  const isOver = nowMs > sinceMs + lengthMs + MARGIN_MS;
  const waiting = ConfigReason.ConfigInTryMode(
    answer === "none" ? printDuration(lengthMs / 1000) : undefined,
  );
  const told = { ...trial, step: TrialStep.SENT, since: timestampFromMs(nowMs) };
  const hasListened = listenedMs(facts, sinceMs) > lengthMs;
  const toleranceMs = Math.max(lengthMs / 2, TOLERATED_STALL_MS);
  if (answer === "none" && isOver && hasListened) return { kind: "overdue" };
  if (step === TrialStep.DUE) {
    // A server that stalls would miss the confirmation, and cut the machine off again and again.
    const isStalling = stalledMs(facts, nowMs - lengthMs) > toleranceMs;
    if (answer === "none" || isStalling) return { kind: "wait", trial, waiting };
    return { kind: answer === "other" && !isOutdated ? "tell" : "wait", trial: told, waiting };
  }
  if (isOutdated) return isOver ? { kind: "drop" } : { kind: "wait", trial, waiting };
  const end = { ...facts, nowMs: Math.min(nowMs, sinceMs + lengthMs) };
  const isWitnessed = hasListenedSince(end, sinceMs, toleranceMs);
  if (answer === "none") {
    return {
      kind: "wait",
      trial: isWitnessed ? { ...trial, step: TrialStep.SILENT } : trial,
      waiting,
    };
  }
  if (answer === "wanted" && isTrialInEffect(trial, nowMs)) return { kind: "confirm" };
  if (answer !== "other") {
    return {
      kind: "wait",
      trial: { ...trial, step: answer === "unresolved" ? TrialStep.UNRESOLVED : TrialStep.SENT },
      waiting,
    };
  }
  // The old configuration before the timeout means that the call was lost or the machine rebooted.
  const wasCutOff = (step === TrialStep.SILENT || step === TrialStep.UNRESOLVED) &&
    nowMs >= sinceMs + lengthMs;
  if (isWitnessed && (wasCutOff || trial.attempt >= MAX_ATTEMPTS)) return { kind: "fail" };
  const attempt = trial.attempt + Number(isWitnessed);
  return { kind: "wait", trial: { ...told, step: TrialStep.DUE, attempt }, waiting };
}
