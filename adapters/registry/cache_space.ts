// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the files of the pull-through cache within a size limit. @module */

import { join } from "node:path";
import { CodedError, ifExists } from "../../lib/base/errors.ts";
import { listNames } from "./blobs.ts";
import type { Expendable } from "../../lib/base/disk.ts";

/** Accounts for the files of a cache, and deletes the least recently used ones. */
export interface CacheSpace extends Expendable {
  readonly usedBytes: number;
  /** Marks a file as recently used, and returns its size; `undefined` if it is not cached. */
  use(path: string): number | undefined;
  /**
   * Makes room for a file, calls `write` and records the file.
   *
   * @throws CodedError `resourceExhausted` if the file cannot fit.
   */
  add(path: string, size: number, write: () => Promise<unknown>): Promise<void>;
}

/** A file takes at least one block of the file system. */
const MIN_FILE_BYTES = 4096;

/** Reads the files in the directories. After a restart, the oldest files are deleted first. */
export async function openCacheSpace(
  directories: readonly string[],
  maxBytes: number,
): Promise<CacheSpace> {
  const found = [];
  for (const directory of directories) {
    for (const name of await listNames(directory)) {
      const path = join(directory, name);
      const { size, mtime } = await Deno.stat(path);
      found.push({ path, size, timeMs: mtime?.getTime() ?? 0 });
    }
  }
  // A map iterates in insertion order, so the least recently used file is first.
  const files = new Map(found.sort((a, b) => a.timeMs - b.timeMs).map((f) => [f.path, f.size]));
  const costOf = (size: number) => Math.max(size, MIN_FILE_BYTES);
  let stored = found.reduce((sum, { size }) => sum + costOf(size), 0);
  let reserved = 0;
  let isPaused = false;
  const forget = (path: string): void => {
    const size = files.get(path);
    if (size !== undefined) stored -= costOf(size);
    files.delete(path);
  };
  const evict = async (limit = maxBytes): Promise<void> => {
    for (const path of files.keys()) {
      if (stored + reserved <= limit) return;
      forget(path);
      await ifExists(Deno.remove(path));
    }
  };
  await evict();
  return {
    get usedBytes() {
      return stored + reserved;
    },
    giveWay: async (bytes) => {
      isPaused = bytes > 0;
      if (isPaused) await evict(stored + reserved - bytes);
    },
    use: (path) => {
      const size = files.get(path);
      if (size !== undefined && files.delete(path)) files.set(path, size);
      return size;
    },
    add: async (path, size, write) => {
      if (isPaused) {
        const text = "The disk of the registry's cache is almost full; free up disk space";
        throw new CodedError("resourceExhausted", text);
      }
      if (reserved + costOf(size) > maxBytes) {
        throw new CodedError(
          "resourceExhausted",
          `${size} bytes do not fit into the cache of ${maxBytes} bytes, of which running ` +
            `downloads take ${reserved}: raise "registry.pullThrough.maximumSize"`,
        );
      }
      reserved += costOf(size);
      try {
        await evict();
        await write();
        forget(path);
        files.set(path, size);
        stored += costOf(size);
      } finally {
        reserved -= costOf(size);
      }
    },
  };
}
