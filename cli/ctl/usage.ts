// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses option values that several `batuta ctl` commands share.
 *
 * @module
 */

import { formatError } from "../../lib/base/errors.ts";
import type { LabelQuery } from "../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../lib/cosi/state/label_selector.ts";
import { usageError } from "../usage.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type { Selection } from "../../lib/cosi/state/state.ts";

/** Reads a label selector of the command line. */
export function readSelector(selector: string): LabelQuery {
  try {
    return parseNewSelector(selector);
  } catch (error) {
    throw usageError(formatError(error));
  }
}

/** Selects the resources that match `--selector`, or all without it. */
export function readSelection(selector: string | undefined): Selection {
  return selector === undefined ? {} : { labelQueries: [readSelector(selector)] };
}

/** Splits the values of a repeatable option at commas and white space. */
export function readList(values: readonly string[] = []): string[] {
  return values.flatMap((value) => value.split(/[\s,]+/)).filter(Boolean);
}

/** Parses a number of machines or entries. */
export function readCount(option: string, text: string, least = 0): number {
  if (/^\d{1,6}$/.test(text.trim()) && Number(text) >= least) return Number(text);
  throw usageError(`${option} must be a whole number of at least ${least}: got "${text}"`);
}

/** Parses a duration that may be zero, and returns milliseconds. */
export function readWait(option: string, text: string): number {
  const seconds = parseDuration(text);
  if (seconds !== undefined && seconds >= 0) return seconds * 1000;
  throw usageError(`${option} must be a duration such as 90s or 10m: got "${text}"`);
}

/** Parses `--timeout`, and returns milliseconds; `Infinity` for "none". */
export function readTimeout(text: string): number {
  return text.trim().toLowerCase() === "none" ? Infinity : readWait("--timeout", text);
}

/** Parses a duration of at least one second, and returns seconds. Errors show `examples`. */
export function readSeconds(option: string, text: string, examples: string): number {
  const seconds = parseDuration(text) ?? 0;
  if (seconds >= 1) return seconds;
  throw usageError(`${option} must be a duration such as ${examples}: got "${text}"`);
}

/** Parses an age, or a date or time that is in UTC unless it has an offset. Returns ms since the epoch. */
export function readPastTime(option: string, text: string): number {
  const seconds = parseDuration(text) ?? 0;
  if (seconds >= 1) return Date.now() - seconds * 1000;
  const time = text.trim();
  const hasOffset = /:.*[z+-]/i.test(time);
  try {
    return (hasOffset
      ? Temporal.Instant.from(time)
      : Temporal.PlainDateTime.from(time).toZonedDateTime("UTC")).epochMilliseconds;
  } catch {
    throw usageError(
      `${option} must be a duration such as 12h, or a time such as 2026-03-01T14:00: got "${text}"`,
    );
  }
}
