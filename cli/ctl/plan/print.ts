// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints a plan as text for a terminal, as Markdown for a pull request, or as JSON. @module */

import { visible } from "../../../lib/base/control_characters.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { writeOutput } from "../../output_write.ts";
import { type Machines, type Note, type PlanSummary, summarize } from "./summary.ts";
import { type Format, isData } from "../output/formats.ts";
import { code, fenceFor } from "../output/markdown.ts";
import { formatData } from "../output/print.ts";

/** The markup of one format. Text from users and machines only ever passes through it. */
interface Markup {
  heading(text: string): string;
  list(items: readonly string[]): string;
  /** A line with an optional diff below it. */
  entry(line: string, diff: string): string;
}

const MAX_NAMES = 10;
const REBOOTS = { yes: "reboot", no: "no reboot", unknown: "may reboot" };
const IMPACTS = {
  "none": "",
  "restart": "[restart] ",
  "reboot": "[reboot] ",
  "data-loss": "[DATA LOSS] ",
};

function linesOf(diff: string): string[] {
  return diff === "" ? [] : visible(diff, { lines: true }).replace(/\n$/, "").split("\n");
}

const TEXT: Markup = {
  heading: (text) => `${text}:`,
  list: (items) => items.map((item) => `  ${visible(item)}`).join("\n"),
  entry: (line, diff) =>
    [`  ${visible(line)}`, ...linesOf(diff).map((each) => `    ${each}`)].join("\n"),
};

const MARKDOWN: Markup = {
  heading: (text) => `#### ${text}\n`,
  list: (items) => items.map((item) => `- ${code(item)}`).join("\n"),
  entry(line, diff) {
    const fence = fenceFor(diff, 3);
    const block = diff === "" ? [] : [`${fence}diff`, ...linesOf(diff), fence];
    return [`- ${code(line)}`, ...block.map((each) => `  ${each}`)].join("\n");
  },
};

function namesOf({ machines, machineCount }: Machines): string {
  const names = machines.slice(0, MAX_NAMES).map(({ id, hostname }) => hostname ?? id);
  const more = machineCount - names.length;
  return names.length > 0 && more > 0 ? `${names.join(", ")} and ${more} more` : names.join(", ");
}

/** Formats an effect or a warning as one line, with the host names of its machines. */
function lineOf(note: Note): string {
  return note.machines.length === 0 ? note.message : `${note.message} (${namesOf(note)})`;
}

function totalsOf({ resources, refused, changed }: PlanSummary): string {
  if (!refused && !changed) return "No changes.";
  const count = (wanted: string) => resources.filter(({ outcome }) => outcome === wanted).length;
  return `${refused ? "The plan is refused" : "Plan"}: ${count("created")} to create, ` +
    `${count("updated")} to update, ${count("deleted")} to delete, ${
      count("unchanged")
    } unchanged.`;
}

function section(markup: Markup, heading: string, body: string): string[] {
  return body === "" ? [] : [`${markup.heading(heading)}\n${body}`];
}

function effectSections(summary: PlanSummary, markup: Markup): string[] {
  const configurations = summary.configurations.map((group) => {
    const count = `${group.machineCount} machine${group.machineCount === 1 ? "" : "s"}`;
    const line = `${count}, ${REBOOTS[group.reboot]}: ${namesOf(group)}`;
    return markup.entry(
      group.reboot === "unknown" ? `${line}. ${group.details}` : line,
      group.diff,
    );
  });
  const effects = summary.effects.map((effect) => IMPACTS[effect.impact] + lineOf(effect));
  const warnings = [
    ...summary.warnings.map(lineOf),
    ...summary.complete ? [] : ["The plan is too large to show every diff and effect."],
  ];
  const risks = summary.risks.filter(({ verdict, existing }) => existing || verdict !== "refused")
    .map((risk) => {
      const status = risk.verdict + (risk.existing ? ", from an earlier change" : "");
      return `[${status}] ${risk.id}: ${lineOf(risk)}; ${risk.advice}`;
    });
  return [
    ...section(markup, "Machine configurations", configurations.join("\n")),
    ...section(markup, "Effects", markup.list(effects)),
    ...section(markup, "Warnings", markup.list(warnings)),
    ...section(markup, "Risks", markup.list(risks)),
  ];
}

/** Formats only the configuration diffs, effects and warnings of a plan; empty if it has none. */
export function formatEffects(plan: ChangePlan): string {
  return effectSections(summarize(plan), TEXT).join("\n\n");
}

/** Formats a whole plan. The text ends with a line break. */
export function formatPlan(plan: ChangePlan, format: Format): string {
  const summary = summarize(plan);
  if (isData(format)) return formatData(format, summary);
  const markup = format === "markdown" ? MARKDOWN : TEXT;
  const resources = summary.resources.filter(({ outcome }) => outcome !== "unchanged").map((
    { type, id, hostname, outcome, diff },
  ) => markup.entry(`${type}/${id}${hostname ? ` (${hostname})` : ""} ${outcome}`, diff));
  const changes = section(markup, "Resources", resources.join("\n"));
  const refusals = section(
    markup,
    "Refused",
    markup.list(summary.refusals.map(({ message }) => message)),
  );
  const effects = effectSections(summary, markup);
  // A terminal shows the end of the output, and a pull request shows the start.
  const parts = format === "markdown"
    ? [`### ${totalsOf(summary)}`, ...refusals, ...effects, ...changes]
    : [...changes, ...effects, ...refusals, totalsOf(summary)];
  return `${parts.join("\n\n")}\n`;
}

/** Prints a whole plan to standard output. */
export function printPlan(plan: ChangePlan, format: Format = "text"): void {
  // The exit code reports the result, so a reader that exits early must not end the process.
  writeOutput(formatPlan(plan, format), () => {});
}
