// SPDX-License-Identifier: AGPL-3.0-or-later

/** The UUID for a board that shares its own with others. @module */

import { createHash } from "node:crypto";

/**
 * Makes it of the shared one and the board's network cards. Until it is installed a machine forgets
 * its UUID in each reboot, and has to get the same one again.
 */
export function ownUuid(sharedUuid: string, cards: readonly string[]): string {
  const hash = createHash("sha256").update([sharedUuid, ...cards.toSorted()].join(" ")).digest(
    "hex",
  );
  // Version 8 of RFC 9562: made in a way of one's own.
  return [
    hash.slice(0, 8),
    hash.slice(8, 12),
    `8${hash.slice(13, 16)}`,
    `8${hash.slice(17, 20)}`,
    hash.slice(20, 32),
  ].join("-");
}
