// SPDX-License-Identifier: AGPL-3.0-or-later

/** Users name a workload as `NAMESPACE/NAME`. @module */

import { CodedError } from "../../lib/base/errors.ts";

const MAX_NAMES = 1_000;

/** Whether a text is `NAMESPACE/NAME`. */
export function isWorkloadName(text: string): boolean {
  return /^[a-z0-9-]+\/[a-z0-9.-]+$/i.test(text);
}

/**
 * Reads the workloads whose downtime a user accepts. Commas or spaces separate them.
 *
 * @throws CodedError for any other text.
 */
export function parseAcceptedWorkloads(words: readonly string[]): string[] {
  const names = words.flatMap((word) => word.toLowerCase().match(/[^\s,]+/g) ?? [word]);
  const invalid = names.find((name) => !isWorkloadName(name));
  if (invalid === undefined && names.length <= MAX_NAMES) return [...new Set(names)];
  throw new CodedError(
    "invalidArgument",
    invalid === undefined
      ? `Cannot accept the downtime of more than ${MAX_NAMES} workloads`
      : `Cannot accept the downtime of ${JSON.stringify(invalid.slice(0, 100))}: ` +
        "name a workload as NAMESPACE/NAME, such as shop/web",
  );
}
