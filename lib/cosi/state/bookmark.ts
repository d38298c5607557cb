// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and validates bookmarks, the positions from which a watch can resume.
 *
 * A bookmark contains an epoch (one run of the server) and a revision. The store records the
 * revision at which each epoch ended. A bookmark from before a restart is therefore valid, but one
 * from a history that was lost by restoring a backup is refused: its revision is past the end of
 * its epoch.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";

/** Bytes of a bookmark: 8 of the epoch's cookie, 8 of the revision, big-endian. */
const BOOKMARK_SIZE = 16;

/** How many epochs are remembered; a bookmark of an older one is refused. */
export const EPOCHS_KEPT = 64;

/** One run of the server: the time from one opening of the state to the next. */
export interface Epoch {
  /** A random value that distinguishes this epoch from the epochs of all stores. */
  readonly cookie: bigint;
  /** The last revision before this epoch started. */
  readonly startRevision: number;
}

/** Generates the random cookie of a new epoch. */
export function newCookie(): bigint {
  const [cookie = 0n] = crypto.getRandomValues(new BigUint64Array(1));
  return cookie;
}

/** Encodes a bookmark. */
export function encodeBookmark(cookie: bigint, revision: number): Uint8Array {
  const bytes = new Uint8Array(BOOKMARK_SIZE);
  const view = new DataView(bytes.buffer);
  view.setBigUint64(0, cookie);
  view.setBigUint64(8, BigInt(revision));
  return bytes;
}

function refused(reason: string): CodedError {
  return new CodedError(
    "failedPrecondition",
    `Cannot resume the watch: ${reason}; start a new watch without a bookmark`,
  );
}

/**
 * The revision that a bookmark names.
 *
 * @param epochs All epochs known, oldest first; the last one is the present one.
 * @param survives Whether the kind's resources survive a restart.
 */
export function resolveBookmark(
  bookmark: Uint8Array,
  epochs: readonly Epoch[],
  survives: boolean,
): number {
  if (bookmark.length !== BOOKMARK_SIZE) {
    throw refused(`a bookmark must have ${BOOKMARK_SIZE} bytes: got ${bookmark.length}`);
  }
  const view = new DataView(bookmark.buffer, bookmark.byteOffset, bookmark.byteLength);
  const cookie = view.getBigUint64(0);
  const revision = Number(view.getBigUint64(8));
  const index = epochs.findIndex((epoch) => epoch.cookie === cookie);
  if (index < 0) throw refused("the bookmark is too old or comes from another server");
  const next = epochs[index + 1];
  if (next === undefined) return revision;
  if (!survives) throw refused("the server has restarted, and this resource type is not persisted");
  if (revision > next.startRevision) {
    throw refused("the bookmark is newer than the backup that the state was restored from");
  }
  return revision;
}

/** The error for a bookmark outside the retained event history. */
export function bookmarkOutOfHistory(): CodedError {
  return refused("the events after the bookmark are no longer available");
}
