// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One entry of an archive, whatever its format.
 *
 * @module
 */

export interface Member {
  readonly name: string;
  readonly kind: "file" | "directory" | "symlink" | "link" | "other";
  readonly mode: number;
  readonly modified: Date | undefined;
  /** Where a link leads. */
  readonly target: string;
  /** Has to be read to its end before the next member is asked for. */
  readonly body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}
