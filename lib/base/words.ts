// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats enum names and text for display, and sorts names in natural order. @module */

import { escapeDirections } from "./control_characters.ts";

/** Converts an enum name in CamelCase or UPPER_SNAKE_CASE to lower-case words. */
export function wordsOf(name: string | undefined = "unknown"): string {
  return name.replace(/([a-z])([A-Z])/g, "$1 $2").replaceAll("_", " ").toLowerCase();
}

/**
 * Collapses white space and control characters into spaces, so that text from machines cannot
 * control the terminal.
 */
export function oneLine(text: string): string {
  return escapeDirections(text.replace(/[\s\p{Cc}]+/gu, " "));
}

/** Orders names so that `node-2` comes before `node-10`. */
export function compareNames(a: string, b: string): number {
  const [left = "", right = ""] = [a, b].map((name) =>
    name.replace(/\d+/g, (digits) => digits.padStart(12, "0"))
  );
  return left < right ? -1 : Number(left > right);
}

/** Drops empty messages, and those that are part of a longer message. */
export function distinctMessages(messages: readonly (string | false | undefined)[]): string[] {
  const all = [...new Set(messages.flatMap((message) => message || []))];
  return all.filter((one) => !all.some((other) => other !== one && other.includes(one)));
}

/** The first few names for a message, and the number of the others. */
export function listedNames(names: readonly string[], most = 3): string {
  const shown = names.slice(0, most).join(", ");
  return names.length > most ? `${shown} and ${names.length - most} more` : shown;
}

/** Rounds an estimated duration: "about 7 minutes", "about 2.5 hours". */
export function aboutDuration(seconds: number): string {
  const minutes = Math.max(1, Math.round(seconds / 60));
  if (minutes === 1) return "about a minute";
  if (minutes >= 105) return `about ${Math.round(minutes / 30) / 2} hours`;
  return `about ${minutes < 20 ? minutes : 5 * Math.round(minutes / 5)} minutes`;
}
