// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies a network change in Talos's try mode. The machine rolls the change back unless the server
 * confirms it, and the server confirms only after it has reached the machine with the new settings.
 *
 * No other configuration is sent during try mode: even a dry run stops the rollback timer, and a
 * second try would roll back to the first one.
 *
 * @module
 */

import type { Reason } from "../../../base/reason.ts";
import { printDuration } from "../../../lang/duration.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";

/** The state of try mode; it is stored before each call. */
export interface Trial {
  /**
   * `due`: the call may have been made. `silent`: it was made, and the machine became unreachable.
   * `unresolved`: it was made, and the machine's DNS lookups fail.
   */
  readonly step: (typeof STEPS)[number];
  readonly sinceMs: number;
  readonly lengthMs: number;
  readonly attempt: number;
}

/**
 * Which configuration a machine reports as active. `none` means that it did not answer. With
 * `early` and `unresolved` it has the wanted one, but its DNS lookups have not run yet, or fail.
 */
export type TrialAnswer = "wanted" | "early" | "unresolved" | "other" | "none";

/** The inputs of the next try mode step. */
export interface TrialFacts {
  readonly answer: TrialAnswer;
  /** The desired configuration has changed since try mode began. */
  readonly isOutdated: boolean;
  readonly nowMs: number;
  /** When this server started. Before that time, an unreachable machine proves nothing. */
  readonly startedMs: number;
}

/** The next step. `overdue`: the machine is still unreachable after its rollback timeout. */
export type TrialStep =
  | { readonly kind: "tell" | "wait"; readonly trial: Trial; readonly waiting: Reason }
  | { readonly kind: "confirm" | "drop" | "fail" | "overdue" };

const STEPS = ["due", "told", "silent", "unresolved", "undone"] as const;
/**
 * Network changes take effect with a delay, so replies count only after this fraction of the
 * timeout.
 */
const QUIET_PART = 1 / 6;
/**
 * The machine's rollback timer starts later than the server's, by at most the duration of a call.
 */
const MARGIN_MS = 10_000;
const MAX_ATTEMPTS = 3;

/** Parses the annotation that {@linkcode printTrial} formats. */
export function readTrial(mark = ""): Trial | undefined {
  const [name, ...numbers] = mark.split(" ");
  const step = STEPS.find((each) => each === name);
  const [sinceMs = 0, lengthMs = 0, attempt = 0] = numbers.map(Number);
  return step && { step, sinceMs, lengthMs, attempt };
}

/** The value of the annotation. */
export function printTrial({ step, sinceMs, lengthMs, attempt }: Trial): string {
  return `${step} ${sinceMs} ${lengthMs} ${attempt}`;
}

/** The error message for a change that was rolled back. */
export function trialFailure({ lengthMs, step }: Trial): string {
  if (step === "unresolved") {
    return "The machine could not resolve host names with this configuration and rolled it back " +
      `after ${printDuration(lengthMs / 1000)}: fix or remove the patch that changes its ` +
      'nameservers or routes, or run "batuta ctl cluster maintenance --skip-probes dns" and edit the patch';
  }
  return "The machine was unreachable with this configuration and rolled it back after " +
    `${printDuration(lengthMs / 1000)}: fix or remove the patch that changes its network, ` +
    'or raise the try mode timeout with "batuta ctl cluster maintenance --trial"';
}

/** Whether the tried configuration has had time to take effect. */
export function isTrialInEffect({ step, sinceMs, lengthMs }: Trial, nowMs: number): boolean {
  return step !== "due" && nowMs >= sinceMs + lengthMs * QUIET_PART;
}

/** Plans the next step while try mode is in progress. */
export function planTrial(trial: Trial, facts: TrialFacts): TrialStep {
  const { answer, isOutdated, nowMs } = facts;
  const { step, sinceMs, lengthMs } = trial;
  const isOver = nowMs > sinceMs + lengthMs + MARGIN_MS;
  const waiting = ConfigReason.ConfigInTryMode(
    answer === "none" ? printDuration(lengthMs / 1000) : undefined,
  );
  const told = { ...trial, step: "told", sinceMs: nowMs } as const;
  const hasListened = nowMs > facts.startedMs + lengthMs;
  if (answer === "none" && isOver && hasListened) return { kind: "overdue" };
  if (step === "due") {
    if (answer === "none") return { kind: "wait", trial, waiting };
    return { kind: answer === "other" && !isOutdated ? "tell" : "wait", trial: told, waiting };
  }
  if (isOutdated) return isOver ? { kind: "drop" } : { kind: "wait", trial, waiting };
  const isWitnessed = sinceMs >= facts.startedMs;
  if (answer === "none") {
    return { kind: "wait", trial: isWitnessed ? { ...trial, step: "silent" } : trial, waiting };
  }
  if (answer === "wanted" && isTrialInEffect(trial, nowMs)) return { kind: "confirm" };
  if (answer !== "other") {
    return {
      kind: "wait",
      trial: { ...trial, step: answer === "unresolved" ? answer : "told" },
      waiting,
    };
  }
  // The old configuration before the timeout means that the call was lost or the machine rebooted.
  const wasCutOff = (step === "silent" || step === "unresolved") && nowMs >= sinceMs + lengthMs;
  if (isWitnessed && (wasCutOff || trial.attempt >= MAX_ATTEMPTS)) return { kind: "fail" };
  const attempt = trial.attempt + Number(isWitnessed);
  return { kind: "wait", trial: { ...told, step: "due", attempt }, waiting };
}
