// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints a plan as text for a terminal, as Markdown for a pull request, or as JSON. @module */

import { visible } from "../../../lib/base/control_characters.ts";
import { writeOutput } from "../../output_write.ts";
import { type Format, isData } from "../output/formats.ts";
import { formatData } from "../output/print.ts";
import { formatComment } from "./comment.ts";
import {
  type Diff,
  type Entry,
  listConfigurations,
  listEffects,
  listResources,
  listRisks,
  listWarnings,
  totalsOf,
} from "./entries.ts";
import { type ShownPlan, summarize } from "./summary.ts";

function linesOf(entry: Entry | Diff): string[] {
  if ("label" in entry) {
    return [`  ${visible(`${entry.label && `[${entry.label}] `}${entry.text}`)}`];
  }
  const lines = visible(entry.diff, { lines: true }).replace(/\n$/, "").split("\n");
  return [`  ${visible(entry.text)}`, ...entry.diff ? lines.map((line) => `    ${line}`) : []];
}

function formatSections(sections: Readonly<Record<string, readonly (Entry | Diff)[]>>): string[] {
  return Object.entries(sections).filter(([, entries]) => entries.length > 0)
    .map(([heading, entries]) => [`${heading}:`, ...entries.flatMap(linesOf)].join("\n"));
}

/**
 * Formats only the configuration diffs, effects and warnings of a plan; empty if it has none. The
 * diffs come first here, so that the effects are next to the question that follows.
 */
export function formatEffects(plan: ShownPlan): string {
  const summary = summarize(plan);
  return formatSections({
    "Machine configurations": listConfigurations(summary),
    Effects: listEffects(summary),
    Warnings: listWarnings(summary),
    Risks: listRisks(summary),
  }).join("\n\n");
}

/** Formats a whole plan. The text ends with a line break. */
export function formatPlan(plan: ShownPlan, format: Format): string {
  const summary = summarize(plan);
  if (isData(format)) return formatData(format, summary);
  if (format === "markdown") return formatComment(summary);
  const sections = formatSections({
    Refused: summary.refusals.map(({ message }) => ({ label: "", text: message })),
    Effects: listEffects(summary),
    Risks: listRisks(summary),
    Warnings: listWarnings(summary),
    "Machine configurations": listConfigurations(summary),
    Resources: listResources(summary),
  });
  return `${[...sections, totalsOf(summary)].join("\n\n")}\n`;
}

/** Prints a whole plan to standard output. */
export function printPlan(plan: ShownPlan, format: Format = "text"): void {
  // The exit code reports the result, so a reader that exits early must not end the process.
  writeOutput(formatPlan(plan, format), () => {});
}
