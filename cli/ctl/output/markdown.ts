// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts text from users and machines into Markdown, where it stays text. @module */

import { visible } from "../../../lib/base/control_characters.ts";

/** Returns a run of backticks that is longer than any in the text. */
export function fenceFor(text: string, shortest: number): string {
  const runs = text.match(/`+/g) ?? [];
  return "`".repeat(runs.reduce((most, { length }) => Math.max(most, length + 1), shortest));
}

/** Only code is safe from links, mentions and issue references; backslashes do not stop those. */
export function code(text: string): string {
  const fence = fenceFor(text, 1);
  return `${fence} ${visible(text)} ${fence}`;
}
