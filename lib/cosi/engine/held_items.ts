// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds the work that failed because the store refuses writes, until it accepts them. @module */

import type { State } from "../state/state.ts";
import { isWriteRefused } from "../state/write_outage.ts";

/**
 * Returns a function that says whether an error is a refused write, and if so calls `retry` with the
 * key once the store accepts writes.
 */
export function holdWhileReadOnly(
  { writability }: State,
  retry: (key: string) => void,
): (key: string, error: unknown) => boolean {
  const held = new Set<string>();
  const release = (): void => {
    held.forEach((key) => retry(key));
    held.clear();
  };
  return (key, error) => {
    if (writability === undefined || !isWriteRefused(error)) return false;
    if (held.size === 0) void writability.whenWritable().then(release);
    held.add(key);
    return true;
  };
}
