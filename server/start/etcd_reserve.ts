// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the etcd that the server starts alive on a full disk. etcd exits when a write to its files
 * fails, and the lease would end with it. Reads and lease renewals write nothing.
 *
 * @module
 */

import { diskSpaceOf } from "../../lib/base/disk.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { extendStore, type Store } from "../../lib/cosi/state/store.ts";

/** etcd grows its database in steps of 16 MiB. */
const RESERVE_MIB = 32;

/** Wraps a store so that it refuses writes while the disk of a directory is almost full. */
export function withDiskReserve(store: Store, directory: string, spaceOf = diskSpaceOf): Store {
  return extendStore(store, {
    async commit(batch) {
      if ((spaceOf(directory)?.freeBytes ?? Infinity) < RESERVE_MIB << 20) {
        throw new CodedError(
          "resourceExhausted",
          `Cannot write to etcd in "${directory}": no space is left on its disk; free up ${RESERVE_MIB} MiB or more`,
        );
      }
      await store.commit(batch);
    },
  });
}
