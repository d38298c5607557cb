// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats a plan as a comment for a pull request, in the form of `batuta check`. @module */

import { codeLine, counted, createRoom, folded, foldedDiff } from "../output/markdown.ts";
import {
  type Entry,
  listConfigurations,
  listEffects,
  listResources,
  listRisks,
  listWarnings,
  totalsOf,
} from "./entries.ts";
import type { PlanSummary } from "./summary.ts";

function verdictOf({ refused, changed, effects, risks }: PlanSummary): string {
  const has = (wanted: string) => effects.some(({ impact }) => impact === wanted);
  const { length } = risks.filter(({ verdict }) => verdict === "unacknowledged");
  const findings = [
    refused && "refused",
    has("data-loss") && "data loss",
    length > 0 && counted(length, "risk"),
    has("reboot") && "reboots",
  ].filter(Boolean);
  return findings.join(", ") || (changed ? "no reboot and no data loss" : "no changes");
}

function itemOf({ label, text }: Entry): string {
  return `- ${label && `**${label}** `}${codeLine(text)}`;
}

/** What is serious comes first, so that diffs are the first to be left out of a long comment. */
export function formatComment(summary: PlanSummary): string {
  const { changed, refused, refusals, commit } = summary;
  const facts = [
    (changed || refused) && totalsOf(summary),
    commit && `Commit: ${codeLine(commit)}`,
  ];
  const heading = `### batuta plan: ${verdictOf(summary)}`;
  const { fits, describeRest } = createRoom(heading);
  const effects = listEffects(summary);
  const items = [
    ...refusals.map(({ message }) => ({ label: "refused", text: message })),
    ...effects.filter(({ label }) => label !== ""),
    ...listRisks(summary).map(({ label, text }) => ({ label: `risk, ${label}`, text })),
    ...effects.filter(({ label }) => label === ""),
    ...listWarnings(summary).map(({ text }) => ({ label: "warning", text })),
  ].map(itemOf).filter(fits);
  const resources = listResources(summary);
  const names = resources.map(({ text }) => itemOf({ label: "", text })).filter(fits);
  const diffs = [
    ...listConfigurations(summary).map(({ text, diff }) =>
      foldedDiff("Diff of machine configurations", text, diff)
    ),
    ...resources.filter(({ diff }) => diff !== "").map(({ text, diff }) =>
      foldedDiff("Diff of a resource", text, diff)
    ),
  ].filter(fits);
  const parts = [
    heading,
    facts.filter(Boolean).join(" "),
    items.join("\n"),
    names.length > 0 && folded(counted(resources.length, "resource"), names.join("\n")),
    ...diffs,
    describeRest(),
  ];
  return `${parts.filter(Boolean).join("\n\n")}\n`;
}
