// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The format version of the stored state. A release refuses a state with a newer format.
 *
 * The version increases when a store's layout changes, or when an older server would undo, never
 * finish or wrongly expose something in the resources. `server/config/state_formats.ts` describes
 * each version.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";

/** The format that this release writes, starting with its first commit. */
export const FORMAT = 10;

/** The format of a state in etcd while it is being imported. Every release refuses it. */
export const IMPORTING = 255;

/**
 * Decodes a store's format entry. A missing entry means format 1, where some stores had none.
 *
 * @throws CodedError `failedPrecondition` if a newer release wrote the state.
 */
export function readFormat(entry: Uint8Array | null | undefined, store: string): number {
  const format = entry?.[0] ?? 1;
  if (format <= FORMAT) return format;
  if (format === IMPORTING) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot read ${store}: it is incomplete, because a restore was interrupted; choose a new ` +
        'state.etcd.prefix and run "batuta state restore" again',
    );
  }
  throw new CodedError(
    "failedPrecondition",
    `Cannot read ${store}: its format is ${format}, but this release supports only formats up to ${FORMAT}; run the newer ` +
      "release that wrote it, or restore a backup from before the upgrade; nothing was changed",
  );
}
