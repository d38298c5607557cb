// SPDX-License-Identifier: AGPL-3.0-or-later

/** The result of `batuta check`, which is also its JSON output. @module */

import { codeOf, formatError } from "../../lib/base/errors.ts";
import { type Reason } from "../../lib/base/reason.ts";
import { type Risk } from "../../controllers/safety/risk_decision.ts";
import { adviceOf, declaredRemedies } from "../../resources/reasons/declared_remedies.ts";

/** The parts of a report, in their order, with their headings. */
export const SECTIONS = {
  nodes: "Nodes",
  boot: "Boot after a power cut",
  controlPlane: "Loss of a control plane",
  etcd: "etcd",
  certificates: "Certificates",
  drains: "Drains",
  adoption: "Adoption by a Batuta server",
  files: "Rendered files",
  change: "The change",
} as const;

export type Section = keyof typeof SECTIONS;

/** From the most to the least urgent. */
export const STATUSES = ["serious", "warning", "notChecked", "info", "ok"] as const;

export type CheckStatus = typeof STATUSES[number];

/** One result of a check. */
export interface CheckLine {
  readonly status: CheckStatus;
  readonly code: string;
  readonly message: string;
  readonly nextStep: string;
  /** Empty if the line concerns the cluster. */
  readonly nodes: readonly string[];
}

/** The nodes whose configurations change in the same lines. */
export interface NodeDiff {
  readonly nodes: readonly string[];
  readonly diff: string;
}

export interface SectionLine extends CheckLine {
  readonly section: Section;
}

export interface Finding extends SectionLine {
  /** What `--accept-risk` takes; empty for a finding that does not fail the check. */
  readonly id: string;
  readonly accepted: boolean;
}

export interface CheckReport {
  readonly nodes: readonly Readonly<Record<"name" | "address" | "role" | "talos", string>>[];
  readonly findings: readonly Finding[];
  readonly diffs: readonly NodeDiff[];
}

/** The code 2 is that of invalid usage. */
export const CHECK_EXIT = { passed: 0, serious: 1, impossible: 3 } as const;

export const NEEDS_ADMIN = "only the role os:admin can read machine configurations";
export const NEEDS_NEWER_BATUTA = "this Batuta does not know all settings of this Talos version";

export function lineOf(
  status: CheckStatus,
  { code, message }: Pick<Reason, "code" | "message">,
  nextStep = "",
): CheckLine {
  return { status, code, message, nextStep, nodes: [] };
}

/** A line for the message of a check, if it has returned one. */
export function linesOf(
  status: CheckStatus,
  code: string,
  message: string | undefined,
): CheckLine[] {
  return message === undefined ? [] : [lineOf(status, { code, message })];
}

/** A line with the remedies of its reason, which are those that need no server if it has any. */
export function lineOfReason(
  status: CheckStatus,
  reason: Pick<Reason, "code" | "message">,
  when?: string,
): CheckLine {
  const own = declaredRemedies(reason.code, true).find((each) => each.when === when);
  return lineOf(status, reason, own?.description ?? adviceOf(reason.code));
}

function statusOfRisk({ isAccepted, isUnlikely, isUnchecked }: Risk): CheckStatus {
  if (isAccepted || isUnlikely) return "warning";
  return isUnchecked ? "notChecked" : "serious";
}

/** A risk is serious if a server would refuse it or wait for its approval, and Batuta is sure of it. */
export function lineOfRisk(risk: Risk): CheckLine {
  const { reason, advice } = risk;
  const nextStep = advice && `${advice.charAt(0).toUpperCase()}${advice.slice(1)}.`;
  return lineOf(statusOfRisk(risk), reason, nextStep);
}

export function notChecked(subject: string, cause: string): CheckLine {
  return lineOf("notChecked", { code: "NotChecked", message: `${subject}: ${cause}` });
}

/** The lines, or else one that says which check has passed. */
export function orPassed(lines: readonly CheckLine[], message: string): readonly CheckLine[] {
  return lines.length > 0 ? lines : linesOf("ok", "Passed", message);
}

/** Runs a check that calls the cluster. A failed call leaves the subject not checked. */
export async function attemptCheck(
  subject: string,
  check: () => Promise<readonly CheckLine[]>,
): Promise<readonly CheckLine[]> {
  try {
    return await check();
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return [notChecked(subject, formatError(error))];
  }
}

/** Runs a check on each node, and joins equal lines. */
export function onEachNode<N extends { readonly name: string }>(
  nodes: readonly N[],
  check: (node: N) => readonly CheckLine[],
): CheckLine[] {
  const joined = new Map<string, CheckLine>();
  for (const node of nodes) {
    for (const line of check(node)) {
      const earlier = joined.get(line.message)?.nodes ?? [];
      joined.set(line.message, { ...line, nodes: [...new Set([...earlier, node.name])] });
    }
  }
  return [...joined.values()];
}

/** A pull request must not pass if its change was only partly checked. */
export function failsCheck({ section, status }: SectionLine): boolean {
  return status === "serious" || section === "change" && status === "notChecked";
}

export function exitCodeOfReport({ findings }: CheckReport): number {
  if (findings.some(({ status }) => status === "serious")) return CHECK_EXIT.serious;
  return findings.some(failsCheck) ? CHECK_EXIT.impossible : CHECK_EXIT.passed;
}
