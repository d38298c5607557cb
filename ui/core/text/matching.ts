// SPDX-License-Identifier: AGPL-3.0-or-later

/** Filters and lists as people type them. @module */

/** The test for texts that hold every word of a filter, in any case, and none of those after a `!`. */
export function matching(filter: string): (text: string) => boolean {
  const words = filter.toLowerCase().split(/[\s,]+/).filter((word) => word !== "" && word !== "!");
  return (text) => {
    const folded = text.toLowerCase();
    return words.every((word) =>
      word.startsWith("!") ? !folded.includes(word.slice(1)) : folded.includes(word)
    );
  };
}

/** The items of a list, however somebody has separated them. */
export function itemsOf(text: string): string[] {
  return text.split(/[\s,;]+/).filter(Boolean);
}
