// SPDX-License-Identifier: AGPL-3.0-or-later

/** An exclusive lock between processes, for files that have no locking of their own. @module */

import { CodedError } from "../../base/errors.ts";

/**
 * Locks an existing file through a `.lock` file next to it, until the result is closed or the
 * process exits. The operating system releases the lock, so it never goes stale. The lock file is
 * not deleted, because two processes could then lock different files with the same name.
 *
 * @param what The file's name in errors, for example `KV store "/var/lib/state.kv"`.
 * @throws CodedError `unavailable` if another process holds the lock, `failedPrecondition` if the
 * lock file cannot be used.
 */
export async function lockFile(path: string, what: string): Promise<Deno.FsFile> {
  let lock: Deno.FsFile | undefined;
  try {
    // Resolve links, so that another path to the same file uses the same lock.
    const beside = `${await Deno.realPath(path)}.lock`;
    lock = await Deno.open(beside, { write: true, create: true, mode: 0o600 });
    if (await lock.tryLock(true)) return lock;
  } catch (cause) {
    lock?.close();
    throw new CodedError(
      "failedPrecondition",
      `Cannot open ${what}: cannot create its lock file; give the server write access to its ` +
        "directory, on a file system that supports locks",
      { cause },
    );
  }
  lock.close();
  throw new CodedError(
    "unavailable",
    `Cannot open ${what}: another process has it open; only one server may use it`,
  );
}
