// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares a preview of the web interface with what `ctl` prints for the same change. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { unacknowledgedOf } from "../../resources/risk/risk.ts";
import { describePreview } from "../../ui/core/preview/action_text.ts";
import { readableOf } from "../../ui/core/preview/documents.ts";
import type { PreviewResult } from "../../ui/core/preview/preview_result.ts";
import { isWrite, titleOf } from "../../ui/core/preview/steps.ts";

/** The words after `batuta ctl`, and their result. */
export interface CtlRun {
  readonly line: string;
  readonly printed: string;
  readonly hasFailed: boolean;
}

/** The host names of the machines, and the function that puts them in place of UUIDs. */
export interface Naming {
  readonly names: readonly string[];
  named(text: string): string;
}

/** The effects, warnings, risks and refusals of a dry run, without its resources, diffs and tags. */
function linesOf(output: string): string[] {
  // The command sums a replacement up before the server's sentences.
  const sections = output.replace(/.*Installs the replacement.*\n/, "").replace(
    /\. Its cluster waits .*/g,
    "",
  ).replace(
    /^(?:Resources|Machine configurations):\n(?: .*\n)*/gm,
    "",
  );
  return [...sections.matchAll(/^(?: {2}|Warning: |Risk )(?:\[[^\]]+\] )?(\S.*)/gm)].map((
    [, line = ""],
  ) => line);
}

/** The flags of a command that override a check or accept a loss. */
function consentsOf(command: string): string[] {
  const flags = /--(?:allow-destructive|force|inherit-access|no-copy|now|restart|wipe|without)\b/g;
  return [...new Set(command.match(flags))].sort();
}

/** Each word, so that the two may order and punctuate a sentence differently. */
function wordsOf(text: string): Set<string> {
  return new Set(text.toLowerCase().match(/[\w/]+(?:[.-]\w+)*/g));
}

/** Asserts that the page says `expected` and all that the command does, and needs the same consents. */
export function assertSamePreview(
  preview: PreviewResult,
  { line, printed, hasFailed }: CtlRun,
  expected: RegExp,
  { names, named }: Naming = { names: [], named: (text) => text },
): void {
  const { steps, skipped = [], command = "" } = preview.plan;
  const requested = steps.map((step) =>
    titleOf(step) + (isWrite(step) ? ` ${readableOf(step.type, step.after)}` : "")
  );
  const said = Object.values(describePreview(preview)).flat().map(named);
  const both = `${printed}\nThe page says:\n${said.join("\n")}`;
  match([...said, ...requested].join("\n"), expected, both);
  const isStopped = preview.problems.length + unacknowledgedOf(preview).length + skipped.length > 0;
  strictEqual(isStopped, hasFailed, both);
  // The page that refuses a change has no command for it.
  if (steps.length > 0) deepStrictEqual(consentsOf(command), consentsOf(line), command);
  const shown = [...said, ...requested.map(named)].map(wordsOf);
  const missing = [...names.filter((name) => wordsOf(printed).has(name)), ...linesOf(printed)]
    .filter((one) => !shown.some((words) => wordsOf(one).isSubsetOf(words)));
  deepStrictEqual(missing, [], `The page lacks:\n${missing.join("\n")}\nof:\n${both}`);
}
