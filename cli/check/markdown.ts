// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the report of `batuta check` as a comment for a pull request. @module */

import { Buffer } from "node:buffer";
import { visible } from "../../lib/base/control_characters.ts";
import { oneLine } from "../../lib/base/words.ts";
import { code, fenceFor } from "../ctl/output/markdown.ts";
import { acceptanceOf, labelOf, namesOfNodes } from "./print.ts";
import {
  CHECK_EXIT,
  type CheckReport,
  exitCodeOfReport,
  type Finding,
  type NodeDiff,
  STATUSES,
} from "./report.ts";

/** GitHub refuses a comment of more than 65,536 characters. A workflow may add some. */
const MAX_BYTES = 60_000;
const MAX_LINE = 600;
const MAX_DIFF_LINES = 300;
const LEFT_OVER = { FileWithoutNode: "New nodes", NodeWithoutFile: "Nodes without a file" };

function shortened(line: string): string {
  return line.length > MAX_LINE ? `${line.slice(0, MAX_LINE).toWellFormed()}...` : line;
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

function isOfChange({ section }: Finding): boolean {
  return section === "change" || section === "files";
}

function verdictOf(report: CheckReport): string {
  const { findings, diffs, nodes } = report;
  const serious = findings.filter(({ status }) => status === "serious").length;
  const verdict = serious > 0
    ? counted(serious, "serious finding")
    : exitCodeOfReport(report) === CHECK_EXIT.passed
    ? "nothing serious"
    : "a part of the change was not checked";
  const heading = `### batuta check: ${verdict}`;
  if (!findings.some(isOfChange)) return heading;
  const countNodes = (lists: readonly Pick<NodeDiff, "nodes">[]) =>
    new Set(lists.flatMap((each) => each.nodes)).size;
  const ofCode = (wanted: string) => findings.filter((each) => each.code === wanted);
  const changed = countNodes([...diffs, ...ofCode("InvalidConfigPatch")]);
  const leftOver = Object.entries(LEFT_OVER).map(([wanted, label]) => {
    const count = countNodes(ofCode(wanted));
    return count === 0 ? "" : ` ${label}: ${count}.`;
  });
  return `${heading}\n\nChanged configurations: ${changed} of ${nodes.length}. Reboots: ${
    countNodes(ofCode("RebootRequired"))
  }.${leftOver.join("")}`;
}

function itemOf(finding: Finding, report: CheckReport): string {
  const { message, nextStep, nodes } = finding;
  const text = (line: string) => code(shortened(oneLine(line)));
  const where = nodes.length === 0 ? "" : `${text(namesOfNodes(nodes, report))} `;
  const acceptance = acceptanceOf(finding);
  return [
    `- **${labelOf(finding)}** ${where}${text(message)}`,
    ...nextStep === "" ? [] : [text(nextStep)],
    ...acceptance === "" ? [] : [`To accept it: ${code(acceptance)}`],
  ].join("\\\n  ");
}

function folded(summary: string, body: string): string {
  return `<details><summary>${summary}</summary>\n\n${body}\n\n</details>`;
}

function blockOf({ nodes, diff }: NodeDiff, report: CheckReport): string {
  const all = diff.trimEnd().split("\n");
  const shown = all.slice(0, MAX_DIFF_LINES).map((line) => visible(shortened(line))).join("\n");
  const fence = fenceFor(shown, 3);
  const more = all.length - MAX_DIFF_LINES;
  return folded(
    `Diff of ${counted(nodes.length, "node")}`,
    [
      code(shortened(namesOfNodes(nodes, report))),
      `${fence}diff\n${shown}\n${fence}`,
      ...more > 0 ? [`The text output has ${counted(more, "more line")}.`] : [],
    ].join("\n\n"),
  );
}

/** What is serious comes first, and the cluster's own warnings last, so these are left out first. */
export function formatCheckComment(report: CheckReport): string {
  const verdict = verdictOf(report);
  let [room, omitted] = [MAX_BYTES - verdict.length - 500, 0];
  const fits = (part: string): boolean => {
    const size = Buffer.byteLength(part) + 2;
    if (size > room) {
      omitted++;
      return false;
    }
    room -= size;
    return true;
  };
  const itemsOf = (select: (finding: Finding) => boolean): string[] =>
    report.findings.filter((each) => each.status !== "ok" && select(each))
      .sort((a, b) => STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status))
      .map((each) => itemOf(each, report)).filter(fits);
  const isShown = (finding: Finding) =>
    finding.status === "serious" || finding.accepted || isOfChange(finding);
  const items = itemsOf(isShown);
  const diffs = report.diffs.map((diff) => blockOf(diff, report)).filter(fits);
  const others = itemsOf((each) => !isShown(each) && each.status !== "info");
  const parts = [
    verdict,
    items.join("\n"),
    ...diffs,
    others.length > 0 &&
    folded(`${counted(others.length, "note")} on the cluster`, others.join("\n")),
    omitted > 0 && `Findings and diffs that do not fit here: ${omitted}. The text output has all.`,
  ];
  return `${parts.filter(Boolean).join("\n\n")}\n`;
}
