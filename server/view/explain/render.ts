// SPDX-License-Identifier: AGPL-3.0-or-later

/** The text of `batuta ctl explain`. @module */

import { parseSeverity, type Severity } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import type { Explanation } from "./explanation.ts";
import {
  describeSymptom,
  fieldLines,
  onlyCauses,
  remedyLines,
} from "../../../resources/reasons/problem_text.ts";
import { isSpecific } from "../../../resources/reasons/remedy.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";

const HEADINGS: Readonly<Record<Severity, string>> = {
  actionRequired: "Action required",
  blocked: "Blocked",
  progress: "In progress",
};
const MAX_NAMES = 5;
/** The text takes no further trees once it has this length. */
const MAX_TEXT = 32_768;

/** The causes with their remedies, and then the `trees` of resources and controllers. */
export function renderExplanation(
  problems: readonly Obstacle[],
  nowMs: number,
  trees: readonly Explanation[],
): string {
  const blocks = onlyCauses(problems).map((problem) => `${linesOf(problem, nowMs).join("\n")}\n`);
  let text = blocks.join("\n") || "No pending operations.\n";
  for (const [at, tree] of trees.entries()) {
    if (at > 0 && text.length >= MAX_TEXT) return `${text}…\n`;
    text += `${at === 0 ? "\nDetails:\n" : ""}${treeOf(tree, 1).join("\n")}\n`;
  }
  return text;
}

/** The open problems of the whole server, with their fixes. */
export function renderProblems(problems: readonly Obstacle[], nowMs: number): string {
  const blocks = onlyCauses(problems).map((problem) => linesOf(problem, nowMs, problem.clusters));
  return blocks.map((lines) => `${lines.join("\n")}\n`).join("\n") || "No action required.\n";
}

/** A resource by its short type name: `MachineSet "prod-workers"`. */
export function describeResource({ type, id }: Pick<Ref, "type" | "id">): string {
  // Controllers use this singleton for the server itself.
  if (type === FeaturesConfig.type) return "the server";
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
  const { code, severity, reason, count, since, attempts, nextStep, machine } = problem;
  const all = machine ? problem.machineNames : problem.refs.map(describeResource);
  const names = all.slice(0, MAX_NAMES);
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  const facts = [
    code,
    since > 0 && `for ${age(nowMs - since * 1000)}`,
    attempts > 1 && `${attempts} attempts`,
  ];
  const { component, error, patches = [], autoRevert = "" } = problem.incident ?? {};
  const { remedies, symptoms } = problem;
  const hasUndo = remedies.some((remedy) => remedy.loss === "change" && isSpecific(remedy));
  const reverts = patches.map(({ id, change, advice }) =>
    advice || (hasUndo ? "" : sh`batuta ctl rollout undo change/${String(change)} # ${id}`)
  );
  return [
    `${HEADINGS[parseSeverity(severity)]}: ${oneLine(reason)}`,
    // The error of a probe is part of the reason.
    ...fieldLines("Log", error && !reason.includes(error) ? `${component}: ${error}` : ""),
    ...fieldLines("Symptoms", ...symptoms.map((one) => `${describeSymptom(one)} (${one.code})`)),
    ...fieldLines("Next step", severity === "progress" || remedies.length > 0 ? "" : nextStep),
    ...remedyLines(problem),
    ...fieldLines("Undo", ...reverts),
    ...fieldLines("Automatic", autoRevert),
    ...fieldLines("Cluster", listedNames(clusters, MAX_NAMES)),
    ...fieldLines(machine ? "Machine" : "Resource", names.join(", ") + more),
    ...fieldLines("Reason", facts.filter(Boolean).join(", ")),
  ];
}

function treeOf({ text, because }: Explanation, depth: number): string[] {
  return [
    `${"  ".repeat(depth)}${oneLine(text)}`,
    ...because.flatMap((child) => treeOf(child, depth + 1)),
  ];
}
