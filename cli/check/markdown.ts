// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the report of `batuta check` as a comment for a pull request. @module */

import { code, codeLine, counted, createRoom, folded, foldedDiff } from "../ctl/output/markdown.ts";
import { acceptanceOf, labelOf, namesOfNodes } from "./print.ts";
import {
  CHECK_EXIT,
  type CheckReport,
  exitCodeOfReport,
  type Finding,
  type NodeDiff,
  STATUSES,
} from "./report.ts";

const LEFT_OVER = { FileWithoutNode: "New nodes", NodeWithoutFile: "Nodes without a file" };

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
  const where = nodes.length === 0 ? "" : `${codeLine(namesOfNodes(nodes, report))} `;
  const acceptance = acceptanceOf(finding);
  return [
    `- **${labelOf(finding)}** ${where}${codeLine(message)}`,
    ...nextStep === "" ? [] : [codeLine(nextStep)],
    ...acceptance === "" ? [] : [`To accept it: ${code(acceptance)}`],
  ].join("\\\n  ");
}

function blockOf({ nodes, diff }: NodeDiff, report: CheckReport): string {
  return foldedDiff(`Diff of ${counted(nodes.length, "node")}`, namesOfNodes(nodes, report), diff);
}

/** What is serious comes first, and the cluster's own warnings last, so these are left out first. */
export function formatCheckComment(report: CheckReport): string {
  const verdict = verdictOf(report);
  const { fits, describeRest } = createRoom(verdict);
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
    describeRest(),
  ];
  return `${parts.filter(Boolean).join("\n\n")}\n`;
}
