// SPDX-License-Identifier: AGPL-3.0-or-later

/** The health checks are one setting, so a new value replaces them all. @module */

import { type HealthChecks, listHealthChecks } from "./check_syntax.ts";

/** The names of the checks that a new value drops. */
export function listRemovedChecks(
  before: HealthChecks | undefined,
  after: HealthChecks | undefined,
): string[] {
  const remaining = new Set(listHealthChecks(after).map(({ name }) => name));
  return listHealthChecks(before).map(({ name }) => name).filter((name) => !remaining.has(name));
}
