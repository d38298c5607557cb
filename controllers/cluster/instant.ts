// SPDX-License-Identifier: AGPL-3.0-or-later

/** The times of resources as numbers. @module */

import type { Metadata } from "../../cosi/resource.ts";

/** In ms since the epoch; 0 for a time that was never stamped. */
export function msOf(instant: Metadata["created"]): number {
  return instant === undefined
    ? 0
    : Number(instant.seconds) * 1000 + Math.floor(instant.nanos / 1e6);
}
