// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether a text has each word of a filter, in any case, and none that begins with `!`. */
export function hasWords(text: string, filter: string): boolean {
  const lower = text.toLowerCase();
  return filter.toLowerCase().split(/[\s,]+/).every((word) =>
    word.startsWith("!") ? word === "!" || !lower.includes(word.slice(1)) : lower.includes(word)
  );
}
