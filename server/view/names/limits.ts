// SPDX-License-Identifier: AGPL-3.0-or-later

/** Limits the names in a request, and the candidates in an error. @module */

import { CodedError } from "../../../lib/base/errors.ts";

const MAX_NAMES = 10_000;
const MAX_LENGTH = 1_024;
/** An error travels in a header, of which a proxy may accept only 4 KiB. */
const MAX_CANDIDATES = 30;

/** Throws `invalidArgument` for too many names, or one that is too long. */
export function checkNames(names: readonly (string | undefined)[]): void {
  if (names.length <= MAX_NAMES && names.every((name = "") => name.length <= MAX_LENGTH)) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot look up these names: the limit is ${MAX_NAMES} names of ${MAX_LENGTH} characters`,
  );
}

/** The error for a name that has several meanings, with one on each line. */
export function ambiguous(heading: string, candidates: readonly string[]): CodedError {
  const more = candidates.length - MAX_CANDIDATES;
  const lines = [...candidates.slice(0, MAX_CANDIDATES), ...more > 0 ? [`and ${more} more`] : []];
  return new CodedError("invalidArgument", [`${heading}:`, ...lines].join("\n  "));
}
