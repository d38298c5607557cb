// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The health of machines that no operation has changed: before a change, or before they take over
 * from another machine. The health after a change comes only from `observer/`.
 *
 * @module
 */

import { assess, type Assessment, MAX_GAP_MS, type Question, type Series } from "./assessment.ts";
import { type HealthPorts, type HealthReader, observe } from "./gate.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import { baselineOf, hasFailedCall } from "../../safety/evidence/outcomes.ts";
import { type OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { stabilizationMsOf } from "../../../resources/maintenance/timings.ts";

/** The least time that {@linkcode settleMsOf} returns. */
const MIN_SETTLE_MS = 3_000;

/** The failed checks of a machine before a change. */
export interface Baseline {
  readonly findings: readonly Finding[];
  /** False while the failures are new: a component may only be starting. */
  readonly isSettled: boolean;
  /** What the outcome checks will compare the machine with. */
  readonly outcomes?: OutcomeBaseline | undefined;
}

/** Finds the failures that a change will not have caused. Call it until they are settled. */
export type BaselineReader = (
  id: string,
  reader: HealthReader,
  signal: AbortSignal,
) => Promise<Baseline>;

/** Tells whether a machine has been healthy for the stabilization period. Call it repeatedly. */
export type StabilityCheck = (
  id: string,
  question: Question,
  reader: HealthReader,
  signal: AbortSignal,
) => Promise<Assessment>;

/** The time after which a failure is persistent, and not that of a component that starts. */
export function settleMsOf(stabilizationMs: number): number {
  return Math.max(2 * stabilizationMs, MIN_SETTLE_MS);
}

/** Creates a reader, which remembers since when each machine fails. */
export function createBaselineReader(ports: HealthPorts): BaselineReader {
  const failing = new Map<string, { readonly sinceMs: number; readonly observedMs: number }>();
  return async (id, reader, signal) => {
    const observed = await observe(id, { ports, reader, signal }, { baseline: "new" });
    const { evidence, observation: { findings }, maintenance } = observed;
    const stabilizationMs = stabilizationMsOf(maintenance, evidence.isControlPlane);
    const outcomes = baselineOf(evidence);
    const nowMs = ports.clock.nowMs();
    prune(failing, nowMs);
    const { sinceMs = nowMs } = failing.get(id) ?? {};
    failing.delete(id);
    // Without a CNI no Node is ready, and the other checks still guard the change.
    if (findings.every(({ check }) => check === "node") && !hasFailedCall(evidence)) {
      return { findings, outcomes, isSettled: true };
    }
    failing.set(id, { sinceMs, observedMs: nowMs });
    return {
      findings,
      outcomes,
      isSettled: Math.abs(nowMs - sinceMs) >= settleMsOf(stabilizationMs),
    };
  };
}

/** Creates a check, which remembers since when each machine is healthy. */
export function createStabilityCheck(ports: HealthPorts): StabilityCheck {
  const series = new Map<string, Series>();
  return async (id, question, reader, signal) => {
    const assessment = await assess(id, question, series.get(id), { ports, reader, signal });
    prune(series, ports.clock.nowMs());
    series.delete(id);
    series.set(id, assessment.series);
    return assessment;
  };
}

/** Forgets the machines that are no longer observed. The entries are in the order of observation. */
function prune(entries: Map<string, { readonly observedMs: number }>, nowMs: number): void {
  for (const [id, { observedMs }] of entries) {
    if (Math.abs(nowMs - observedMs) <= MAX_GAP_MS) break;
    entries.delete(id);
  }
}
