// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses durations that users type into forms. @module */

import { parseDuration, parseGoDuration, printDuration } from "../../../lib/lang/duration.ts";

/** Parses a duration. An empty field is 0 ms; `word` is in Go's syntax, which has no days. */
export function parseDurationField(text: string): { ms: number; word: string; error: string } {
  const typed = text.replace(/\s/g, "").toLowerCase();
  const seconds = parseDuration(typed);
  const isInDays = seconds !== undefined && parseGoDuration(typed) === undefined;
  const word = isInDays ? formatDurationField(seconds) : typed;
  const ms = Math.round((seconds ?? 0) * 1000);
  return {
    ms,
    word,
    error: word === "" || ms > 0 ? "" : "Enter a duration, such as 30m, 12h or 2d",
  };
}

/** Formats a duration as a user would type it: `1h`, not `1h0m0s`. */
export function formatDurationField(seconds: number): string {
  return printDuration(seconds).replace(/(?<=m)0s$/, "").replace(/(?<=h)0m$/, "");
}
