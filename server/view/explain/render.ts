// SPDX-License-Identifier: AGPL-3.0-or-later

/** The text of `batuta ctl explain`. @module */

import { parseSeverity, type Severity } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import type { Explanation } from "./explanation.ts";
import { causesOf, problemsOf } from "./problems.ts";

const HEADINGS: Readonly<Record<Severity, string>> = {
  actionRequired: "Action required",
  blocked: "Blocked",
  progress: "In progress",
};
const MAX_NAMES = 5;

/** The root causes with their fixes. Verbose output adds the tree of resources and controllers. */
export function renderExplanation(
  explanation: Explanation,
  { nowMs, isVerbose = false }: { readonly nowMs: number; readonly isVerbose?: boolean },
): string {
  const blocks = problemsOf(causesOf(explanation), nowMs).map((problem) => linesOf(problem, nowMs));
  if (blocks.length === 0) blocks.push(["No pending operations."]);
  if (isVerbose) blocks.push(["Details:", ...treeOf(explanation, 1)]);
  return blocks.map((lines) => `${lines.join("\n")}\n`).join("\n");
}

/** The open problems of the whole server, with their fixes. */
export function renderProblems(problems: readonly Obstacle[], nowMs: number): string {
  const blocks = problems.map((problem) => linesOf(problem, nowMs, problem.clusters));
  return blocks.map((lines) => `${lines.join("\n")}\n`).join("\n") || "No action required.\n";
}

/** A resource by its short type name: `MachineSet "prod-workers"`. */
export function describeResource({ type, id }: Pick<Ref, "type" | "id">): string {
  const declared = CATALOGUE.find((each) => each.type === type);
  return `${declared?.display.displayType ?? type} "${id}"`;
}

/** A duration in its largest unit. */
export function age(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

function linesOf(problem: Obstacle, nowMs: number, clusters: readonly string[] = []): string[] {
  const { code, severity, reason, count, since, attempts, nextStep, command, machine } = problem;
  const all = machine ? problem.machineNames : problem.refs.map(describeResource);
  const names = all.slice(0, MAX_NAMES);
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  const facts = [
    code,
    since > 0 && `for ${age(nowMs - since * 1000)}`,
    attempts > 1 && `${attempts} attempts`,
  ];
  const { component, error, patches = [], autoRevert } = problem.incident ?? {};
  const isNormal = severity === "progress";
  const fields = [
    // The error of a probe is part of the reason.
    ["Log", error && !reason.includes(error) ? `${component}: ${error}` : ""],
    ["Next step", isNormal ? "" : nextStep],
    ["Command", isNormal ? "" : command],
    ...patches.map(({ id, change, advice }) => [
      "Revert",
      advice || sh`batuta ctl revert ${String(change)} # ${id}`,
    ]),
    ["Automatic", autoRevert],
    ["Cluster", listedNames(clusters, MAX_NAMES)],
    [machine ? "Machine" : "Resource", names.join(", ") + more],
    ["Reason", facts.filter(Boolean).join(", ")],
  ];
  return [
    `${HEADINGS[parseSeverity(severity)]}: ${oneLine(reason)}`,
    ...fields.flatMap(([label, value]) =>
      value ? `  ${`${label}:`.padEnd(11)}${oneLine(value)}` : []
    ),
  ];
}

function treeOf({ text, because }: Explanation, depth: number): string[] {
  return [
    `${"  ".repeat(depth)}${oneLine(text)}`,
    ...because.flatMap((child) => treeOf(child, depth + 1)),
  ];
}
