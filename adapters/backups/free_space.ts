// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps scheduled backups from filling the disk of a backup folder, which often has the state too. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { formatSize } from "../../lib/lang/size.ts";
import type { BorrowedChunks } from "./chunks.ts";
import type { Store } from "./store.ts";

/** The space that must stay free: the smaller of a share of the disk and a size. */
export interface Reserve {
  readonly share: number;
  readonly bytes: number;
}

/** etcd backups stop first, so that the small backups of the server go on. */
export const RESERVES = {
  etcd: { share: 0.1, bytes: 2 * 2 ** 30 },
  server: { share: 0.05, bytes: 2 ** 30 },
} as const satisfies Record<string, Reserve>;

const CHECK_BYTES = 1 << 20;

/** Throws unless the reserve stays free after a write of `neededBytes`. */
export function requireSpace(store: Store, { share, bytes }: Reserve, neededBytes: number): void {
  const space = store.space?.();
  if (space === undefined) return;
  const reserveBytes = Math.min(space.totalBytes * share, bytes);
  if (space.freeBytes - neededBytes >= reserveBytes) return;
  throw new CodedError(
    "resourceExhausted",
    `A scheduled backup must leave ${
      formatSize(reserveBytes)
    } free on the disk of ${store.place}, ` +
      `which has ${formatSize(space.freeBytes)}: free some space, or add a bucket with ` +
      '"batuta ctl backup bucket"',
  );
}

/** Passes a file on while the reserve stays free. Its size is not known, and others write too. */
export async function* whileSpaceLasts(
  store: Store,
  reserve: Reserve,
  file: BorrowedChunks,
): BorrowedChunks {
  let uncheckedBytes = 0;
  for await (const chunk of file) {
    uncheckedBytes += chunk.length;
    if (uncheckedBytes >= CHECK_BYTES) {
      requireSpace(store, reserve, chunk.length);
      uncheckedBytes = 0;
    }
    yield chunk;
  }
}
