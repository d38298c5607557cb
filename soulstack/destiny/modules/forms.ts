// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * String formats that the parameters of several modules share. They prevent a value from injecting
 * a command-line option or an extra line into a file.
 *
 * @module
 */

import { parseDuration, parseGoDuration } from "../../../lib/lang/duration.ts";
import type { Form } from "./module_state.ts";

/** Creates a string format from a regular expression. */
export function matching(pattern: RegExp, wanted: string): Form {
  return { wanted, fits: (text) => pattern.test(text) };
}

/** Creates the format of a path from a regular expression. */
export function pathMatching(pattern: RegExp, wanted: string): Form {
  return { ...matching(pattern, wanted), isPath: true };
}

/** Parses a duration. Returns `undefined` for an invalid or negative duration. */
export function parseDurationMs(text: string): number | undefined {
  if (text.length > 32) return undefined;
  // Released agents read the same text, and know only whole days.
  const seconds = /^\d+d$/.test(text) ? parseDuration(text) : parseGoDuration(text);
  return seconds === undefined || seconds < 0 ? undefined : seconds * 1000;
}

export const PATH = pathMatching(/^\/[^\0\n]{0,4094}$/, 'an absolute path, which begins with "/"');
export const MODE = matching(/^(?:0o?)?[0-7]{3,4}$/, 'an octal mode in quotes, such as "0644"');
export const LINE = matching(/^[^\0\r\n]*$/, "one line");
export const WORD = matching(/^[^\s\0#-][^\s\0]*$/, 'one word that does not begin with "-" or "#"');
export const OPERAND = matching(
  /^[^\s\0#-][^\0\r\n]*$/,
  'one line that does not begin with "-" or "#"',
);
export const FILE_NAME = matching(
  /^\w[\w.-]{0,199}$/,
  'a name of letters, digits, ".", "_" and "-"',
);
export const DURATION: Form = {
  wanted: 'a duration above zero, such as "30s" or "1h30m"',
  fits: (text) => (parseDurationMs(text) ?? 0) > 0,
};
