// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The temporary directory in which a backup is written. It contains a lock file, which tells a
 * running backup from a killed one, and both from a directory that belongs to the user.
 *
 * @module
 */

import { dirname, join } from "node:path";

const LOCK_FILE = "backup.lock";

/** Some network file systems do not share locks between hosts, so a recent draft is never removed. */
const MIN_AGE_MS = 60 * 60_000;

/** A locked temporary directory. Disposing of it releases only the lock. */
export interface Draft extends Disposable {
  readonly path: string;
  /** Removes the lock file and gives the directory its final name. */
  publish(): Promise<void>;
  /** Removes the directory, if possible. */
  discard(): Promise<void>;
}

/** Creates the draft of a backup. Its name is unique, so concurrent backups share no files. */
export async function createDraft(directory: string): Promise<Draft> {
  const path = `${directory.replace(/\/+$/, "")}.partial-${crypto.randomUUID().slice(0, 8)}`;
  await Deno.mkdir(path, { mode: 0o700 });
  const held = new DisposableStack();
  const discard = async (): Promise<void> => {
    held.dispose();
    await Deno.remove(path, { recursive: true }).catch(() => {});
  };
  try {
    const options = { write: true, createNew: true, mode: 0o600 };
    const lock = held.use(await Deno.open(join(path, LOCK_FILE), options));
    // A file system without locks can still store a backup. Its drafts are never removed.
    await lock.lock(true).catch(() => {});
  } catch (error) {
    await discard();
    throw error;
  }
  return {
    path,
    discard,
    publish: async () => {
      await Deno.remove(join(path, LOCK_FILE));
      held.dispose();
      await Deno.rename(path, directory);
    },
    [Symbol.dispose]: () => held.dispose(),
  };
}

/** Removes the drafts of killed backups beside `directory`. A failure never stops a backup. */
export async function removeAbandonedDrafts(directory: string): Promise<void> {
  const parent = dirname(directory);
  try {
    for await (const { name, isDirectory } of Deno.readDir(parent)) {
      if (!isDirectory || !/\.partial-[0-9a-f]{8}$/.test(name)) continue;
      await removeIfAbandoned(join(parent, name)).catch(() => {});
    }
  } catch {
    // The parent may be writable without being readable.
  }
}

async function removeIfAbandoned(path: string): Promise<void> {
  if (await isAbandoned(join(path, LOCK_FILE))) await Deno.remove(path, { recursive: true });
}

async function isAbandoned(lockFile: string): Promise<boolean> {
  const lock = await Deno.open(lockFile, { write: true });
  try {
    if (!await lock.tryLock(true)) return false;
    // Read by path: a backup that has just finished removed the file before it released the lock.
    const { mtime } = await Deno.stat(lockFile);
    return mtime !== null && Date.now() - mtime.getTime() > MIN_AGE_MS;
  } finally {
    lock.close();
  }
}
