// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kinds of values that a cluster's settings have. @module */

import { parseSelector } from "../../lib/cosi/state/label_selector.ts";
import { parseDuration } from "../../lib/lang/duration.ts";

/** A duration that is read in ms. */
export function duration(fallback: string, syntax: string, maxDays = Infinity, minMs = 0) {
  const msOf = (text: string): number => (parseDuration(text) ?? -1) * 1000;
  const isValid = (text: string) => msOf(text) >= minMs && msOf(text) <= maxDays * 86_400_000;
  const read = (text = fallback) => msOf(isValid(text) ? text : fallback);
  return { fallback, read, syntax: [syntax, isValid] } as const;
}

/** `undefined` for anything but a duration of at most a day. */
export function msUpToDay(text?: string): number | undefined {
  const seconds = text ? parseDuration(text) ?? -1 : -1;
  return seconds >= 0 && seconds <= 86_400 ? seconds * 1000 : undefined;
}

/** Splits at commas and spaces. */
export function listOf(text = ""): readonly string[] {
  return text.match(/[^\s,]+/g) ?? [];
}

/** A blank text counts as absent. */
export function unlessEmpty(text = ""): string | undefined {
  return text.trim() === "" ? undefined : text;
}

/** Whether a text is an HTTPS URL without credentials, a query or a fragment. */
export function isEndpointUrl(text: string): boolean {
  return /^https:\/\/(?:\[[\da-f:.]+\]|[\w.-]+)(?::[1-9]\d*)?(?:\/[\w.~%/:-]*)?$/i.test(text) &&
    text.length <= 512 && URL.canParse(text);
}

/** One of a few words. */
export function oneOf<const T extends readonly string[]>(...words: T) {
  const read = (text?: string) => words.find((word): word is T[number] => word === text);
  const syntax = `one of ${words.map((word) => `"${word}"`).join(", ")}`;
  return {
    read,
    choices: words,
    syntax: [syntax, (text: string) => read(text) !== undefined],
  } as const;
}

/** Whether a text is a label selector with at least one term. */
export function isSelector(text: string): boolean {
  try {
    return text.length <= 1_024 && parseSelector(text).terms.length > 0;
  } catch {
    return false;
  }
}

/** The syntax of a switch. */
export const BOOLEAN = {
  choices: ["true", "false"],
  syntax: ['"true" or "false"', (text: string) => text === "true" || text === "false"],
} as const;
