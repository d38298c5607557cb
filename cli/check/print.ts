// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the report of `batuta check` for people. @module */

import { type CheckReport, type CheckStatus, type Finding, SECTIONS } from "./report.ts";
import { createTable } from "../ctl/output/table.ts";
import { listedNames, oneLine } from "../../lib/base/words.ts";

const LABELS: Readonly<Record<CheckStatus, string>> = {
  serious: "SERIOUS",
  warning: "warning",
  notChecked: "not checked",
  info: "info",
  ok: "ok",
};
const MAX_NAMED_NODES = 6;

export function labelOf({ status, accepted }: Finding): string {
  return accepted ? "accepted" : LABELS[status];
}

/** The option that accepts a finding; empty if it needs none. */
export function acceptanceOf({ id, accepted }: Finding): string {
  return id === "" || accepted ? "" : `--accept-risk ${id}`;
}

function row(label: string, text: string): string {
  return `  ${label.padEnd(LABELS.notChecked.length)}  ${oneLine(text)}`;
}

/** The nodes of a finding or a diff. A new node has the name of its file. */
export function namesOfNodes(names: readonly string[], { nodes }: CheckReport): string {
  const isAll = names.length > 2 && names.length === nodes.length &&
    new Set(names).isSubsetOf(new Set(nodes.map(({ name }) => name)));
  return isAll ? `all ${names.length} nodes` : listedNames(names, MAX_NAMED_NODES);
}

/** The nodes, the findings and the diffs. */
export function formatFindings(report: CheckReport): string {
  const { nodes, findings, diffs } = report;
  const where = (names: readonly string[]): string => oneLine(namesOfNodes(names, report));
  const sections = [...Map.groupBy(findings, ({ section }) => section)].map(([section, lines]) =>
    [
      SECTIONS[section],
      ...lines.flatMap((finding) => {
        const { message, nextStep, nodes: names } = finding;
        const acceptance = acceptanceOf(finding);
        return [
          row(labelOf(finding), names.length > 0 ? `${where(names)}: ${message}` : message),
          ...nextStep === "" ? [] : [row("", nextStep)],
          ...acceptance === "" ? [] : [row("", `To accept it: ${acceptance}`)],
        ];
      }),
    ].join("\n")
  );
  const rows = nodes.map(({ name, address, role, talos }) => [name, address, role, talos]);
  return [
    createTable(["node", "address", "role", "talos"], { bold: false }).render(rows).trimEnd(),
    ...sections,
    ...diffs.map(({ nodes: names, diff }) => `Diff of ${where(names)}\n${diff.trimEnd()}`),
  ].join("\n\n");
}

export function formatCheckReport(report: CheckReport): string {
  const count = (wanted: CheckStatus) =>
    report.findings.filter(({ status }) => status === wanted).length;
  return `${formatFindings(report)}\n\nSerious: ${count("serious")}, warnings: ${
    count("warning")
  }, not checked: ${count("notChecked")}. Nothing was changed.\n`;
}
