// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates cron expressions and computes their next occurrence in a time zone. @module */

import { Cron } from "croner";

const RANGES = {
  "minute": "0 to 59",
  "hour": "0 to 23",
  "day of the month": "1 to 31",
  "month": "1 to 12, or jan to dec",
  "day of the week": "0 to 7, or sun to sat",
};
const FIELDS = Object.keys(RANGES).join(", ");
const MAX_LENGTH = 256;

/** Returns the error of an expression, worded to follow the field's name; `undefined` if valid. */
export function findCronProblem(expression: string): string | undefined {
  if (expression.length > MAX_LENGTH) return `must have at most ${MAX_LENGTH} characters`;
  // The library would also take seconds, years, and a date instead of a pattern.
  if (!/^(?:@[a-z]+|[^\s:]+(?:\s+[^\s:]+){4})$/i.test(expression.trim())) {
    return `must have five fields (${FIELDS}), such as "0 2 * * sat"`;
  }
  try {
    return nextCronMs(expression, "UTC", 0) === undefined
      ? "matches no date that exists"
      : undefined;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    return describeInvalidField(expression.trim().split(/\s+/));
  }
}

/** The library's errors name its own variables, so each field is tried alone. */
function describeInvalidField(values: readonly string[]): string {
  for (const [at, [field, range]] of Object.entries(RANGES).entries()) {
    try {
      new Cron(values.map((value, other) => other === at ? value : "*").join(" "));
    } catch {
      if (values.length > 1) return `has an invalid ${field}, "${values[at]}"; use ${range}`;
    }
  }
  return 'is not a valid cron expression, such as "0 2 * * sat" or "@daily"';
}

/** Whether the IANA time zone database has this name, ignoring case. */
export function isTimeZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat("en", { timeZone });
    return true;
  } catch {
    return false;
  }
}

/** The first occurrence of a valid expression after `afterMs`; `undefined` if there is none. */
export function nextCronMs(
  expression: string,
  timezone: string,
  afterMs: number,
): number | undefined {
  return new Cron(expression.trim(), { timezone }).nextRun(new Date(afterMs))?.getTime();
}
