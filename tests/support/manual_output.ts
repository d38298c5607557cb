// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the output that the manual shows with the output of a command. @module */

import { ok } from "node:assert/strict";
import { readExample } from "./manual_pages.ts";

/** The parts of an output that differ between two runs. */
const VARIABLE_PARTS: Readonly<Record<string, RegExp>> = {
  time: /(?:\d{4}-\d\d-\d\d[T ]|\b)\d\d:\d\d:\d\d(?:\.\d+)?Z?/g,
  uuid: /\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/g,
  id: /\b[0-9a-f]{8,}\b/gi,
  ulid: /\b[0-9A-HJKMNP-TV-Z]{26}\b/g,
  host: /\btalos-\w{3}-\w{3}\b/g,
  duration: /\b(?:\d+[hms])+\b/g,
  size: /\b[\d.]+ ?(?:[kM]?B|[KM]iB)\b/g,
  address: /\b127\.0\.0\.1:\d+/g,
};

function normalize(text: string): string {
  return Object.entries(VARIABLE_PARTS)
    .reduce((result, [name, pattern]) => result.replace(pattern, `<${name}>`), text)
    .replace(/\s+/g, " ").trim();
}

/**
 * Returns the first passage of `shown` that was not printed, or not in that order. The manual may
 * wrap lines, and leave out the start and the end. It marks every other omission with `…`.
 */
export function findUnprinted(shown: string, printed: string): string | undefined {
  let rest = normalize(printed);
  for (const passage of shown.split("…").map(normalize)) {
    const start = rest.indexOf(passage);
    if (start < 0) return passage;
    rest = rest.slice(start + passage.length);
  }
  return undefined;
}

/** Asserts that a command has printed the first block of a page that contains `part`. */
export function assertShown(file: string, part: string, printed: string): void {
  const passage = findUnprinted(readExample(file, part), printed);
  ok(passage === undefined, `${file} shows "${passage}", but the output is:\n${printed}`);
}
