// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entries of a plan in words, which the text and the Markdown share. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type { Machines, Note, PlanSummary } from "./summary.ts";

/** A line, and the kind of effect or the verdict that it is labeled with. */
export interface Entry {
  readonly label: string;
  readonly text: string;
}

/** A line with an optional diff below it. */
export interface Diff {
  readonly text: string;
  readonly diff: string;
}

const MAX_NAMES = 10;
const REBOOTS = { yes: "reboot", no: "no reboot", unknown: "may reboot" };
const IMPACTS = { "none": "", "restart": "restart", "reboot": "reboot", "data-loss": "DATA LOSS" };

function namesOf({ machines, machineCount }: Machines): string {
  const names = machines.slice(0, MAX_NAMES).map(({ id, hostname }) => hostname ?? id);
  const more = machineCount - names.length;
  return names.length > 0 && more > 0 ? `${names.join(", ")} and ${more} more` : names.join(", ");
}

function lineOf(note: Note): string {
  return note.machines.length === 0 ? note.message : `${note.message} (${namesOf(note)})`;
}

/** Whether a sentence has the name of its cluster, or of one of that cluster's machine sets. */
function namesCluster({ cluster, message }: Note): boolean {
  return message.includes(` ${cluster}-`) ||
    message.split(/[\s,.:]+/).some((word, at, words) =>
      word === cluster && /^(?:[cC]luster|of|in)$/.test(words[at - 1] ?? "")
    );
}

/** Says each sentence once, after the clusters that it is about, unless the user has named the only one. */
function entriesOf<T extends Note>(
  { source, effects, warnings }: PlanSummary,
  notes: readonly T[],
  labelOf: (note: T) => string,
): Entry[] {
  const all = new Set([...effects, ...warnings].flatMap(({ cluster }) => cluster ?? []));
  const needsNames = source !== undefined || all.size > 1;
  const groups = Map.groupBy(notes, (note) => `${labelOf(note)} ${lineOf(note)}`);
  return [...groups.values()].flatMap((same) => {
    const clusters = same.flatMap((note) => namesCluster(note) ? [] : note.cluster ?? []);
    const names = needsNames ? listedNames([...new Set(clusters)], MAX_NAMES) : "";
    return same.slice(0, 1).map((note) => ({
      label: labelOf(note),
      text: `${names && `${names}: `}${lineOf(note)}`,
    }));
  });
}

/** The effects, most disruptive first. */
export function listEffects(summary: PlanSummary): Entry[] {
  return entriesOf(summary, summary.effects, ({ impact }) => IMPACTS[impact]);
}

/** The warnings, and whether the plan lacks something. */
export function listWarnings(summary: PlanSummary): Entry[] {
  return [
    ...entriesOf(summary, summary.warnings, () => ""),
    ...summary.complete ? [] : [{ label: "", text: "The plan lacks some diffs or effects." }],
  ];
}

/** The risks that are not among the refusals. Their IDs start with their cluster. */
export function listRisks({ risks }: PlanSummary): Entry[] {
  return risks.filter(({ verdict, existing }) => existing || verdict !== "refused").map((risk) => ({
    label: risk.verdict + (risk.existing ? ", from an earlier change" : ""),
    text: `${risk.id}: ${lineOf(risk)}; ${risk.advice}`,
  }));
}

/** The diffs of machine configurations. Groups of machines with the same diff become one. */
export function listConfigurations({ configurations }: PlanSummary): Diff[] {
  const groups = Map.groupBy(
    configurations,
    ({ reboot, details, diff }) => [reboot, reboot === "unknown" && details, diff].join(),
  );
  return [...groups.values()].flatMap((same) =>
    same.slice(0, 1).map(({ reboot, details, diff }) => {
      const machineCount = same.reduce((sum, each) => sum + each.machineCount, 0);
      const names = namesOf({ machines: same.flatMap(({ machines }) => machines), machineCount });
      const line = `${machineCount} machine${machineCount === 1 ? "" : "s"}, ${
        REBOOTS[reboot]
      }: ${names}`;
      return { text: reboot === "unknown" ? `${line}. ${details}` : line, diff };
    })
  );
}

/** The resources that change. Of those of one type with the same diff, only the first has it. */
export function listResources({ resources }: PlanSummary): Diff[] {
  const firsts = new Map<string, string>();
  return resources.filter(({ outcome }) => outcome !== "unchanged").map((resource) => {
    const { type, id, hostname, outcome } = resource;
    const diff = resource.diff.replace(/^@@ -0,0 \S+ @@\n/, "");
    const text = `${type}/${id}${hostname ? ` (${hostname})` : ""} ${outcome}`;
    const first = firsts.getOrInsert(`${type} ${diff}`, id);
    return first === id || diff === ""
      ? { text, diff }
      : { text: `${text}, like ${first}`, diff: "" };
  });
}

/** The last line of a plan. */
export function totalsOf({ resources, refused, changed, source }: PlanSummary): string {
  if (!refused && !changed) return "No changes.";
  const count = (wanted: string) => resources.filter(({ outcome }) => outcome === wanted).length;
  // A source sends only the resources that differ.
  const unchanged = source === undefined ? `, ${count("unchanged")} unchanged` : "";
  return `${refused ? "The plan is refused" : "Plan"}: ${count("created")} to create, ` +
    `${count("updated")} to update, ${count("deleted")} to delete${unchanged}.`;
}
