// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts text from users and machines into Markdown, where it stays text. @module */

import { Buffer } from "node:buffer";
import { visible } from "../../../lib/base/control_characters.ts";
import { oneLine } from "../../../lib/base/words.ts";

/** GitHub refuses a comment of more than 65,536 characters. A workflow may add some. */
const MAX_BYTES = 60_000;
const MAX_LINE = 600;
const MAX_DIFF_LINES = 300;

/** Returns a run of backticks that is longer than any in the text. */
function fenceFor(text: string, shortest: number): string {
  const runs = text.match(/`+/g) ?? [];
  return "`".repeat(runs.reduce((most, { length }) => Math.max(most, length + 1), shortest));
}

/** Only code is safe from links, mentions and issue references; backslashes do not stop those. */
export function code(text: string): string {
  const fence = fenceFor(text, 1);
  return `${fence} ${visible(text)} ${fence}`;
}

function shortened(line: string): string {
  return line.length > MAX_LINE ? `${line.slice(0, MAX_LINE).toWellFormed()}...` : line;
}

/** A message as one line of code, of a limited length. */
export function codeLine(text: string): string {
  return code(shortened(oneLine(text)));
}

/** Such as "1 node" and "2 nodes". */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** A section that a reader can open. The summary must be no text from a user. */
export function folded(summary: string, body: string): string {
  return `<details><summary>${summary}</summary>\n\n${body}\n\n</details>`;
}

/** A folded section with a caption and the start of a diff. */
export function foldedDiff(summary: string, caption: string, diff: string): string {
  const all = diff.trimEnd().split("\n");
  const shown = all.slice(0, MAX_DIFF_LINES).map((line) => visible(shortened(line))).join("\n");
  const fence = fenceFor(shown, 3);
  const more = all.length - MAX_DIFF_LINES;
  return folded(
    summary,
    [
      code(shortened(caption)),
      `${fence}diff\n${shown}\n${fence}`,
      ...more > 0 ? [`The text output has ${counted(more, "more line")}.`] : [],
    ].join("\n\n"),
  );
}

/** The room that a comment has below its heading. Offer it the most important parts first. */
export function createRoom(heading: string) {
  let [room, omitted] = [MAX_BYTES - heading.length - 500, 0];
  return {
    fits: (part: string): boolean => {
      const size = Buffer.byteLength(part) + 2;
      const isFitting = size <= room;
      if (isFitting) room -= size;
      else omitted++;
      return isFitting;
    },
    /** Counts the parts that did not fit; empty if all did. */
    describeRest: (): string =>
      omitted === 0
        ? ""
        : `Findings and diffs that do not fit here: ${omitted}. The text output has all.`,
  };
}
