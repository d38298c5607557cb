// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes consistent copies of SQLite files while a running server writes to them. @module */

import { backup, DatabaseSync } from "node:sqlite";
import { systemClock } from "../../../base/clock.ts";
import { CodedError } from "../../../base/errors.ts";
import { realPathOf } from "../real_path.ts";
import { CheckpointPause } from "../sqlite/checkpoint_pause.ts";

/** The size of the write-ahead log's header. Its salts change whenever the log restarts. */
const LOG_HEAD_BYTES = 32;

/** Normally the server has paused its checkpoints by the second attempt. */
const ATTEMPTS = 10;

/** The time that the server may need to notice the request to pause checkpoints. */
const PAUSE_MS = 250;

const CHUNK_BYTES = 1 << 20;

/**
 * Copies a file that other processes may have open, with SQLite's backup API in one transaction.
 */
export async function copySharedDatabase(path: string, copy: string): Promise<void> {
  const database = new DatabaseSync(path);
  try {
    await backup(database, copy, { rate: 0x7fff_ffff });
  } finally {
    database.close();
  }
}

/**
 * Copies a state file that the server has locked exclusively, together with its write-ahead log.
 *
 * Pages reach the file only through the log. If the log is copied after the file and did not
 * restart in between, it contains every page that changed during the copy, so the copy is
 * consistent. It includes all writes that were acknowledged before the copy began.
 *
 * @throws CodedError `unavailable` if the log restarts during every attempt.
 */
export async function copyOwnedDatabase(name: string, copy: string): Promise<void> {
  const path = realPathOf(name);
  const hold = new CheckpointPause(path);
  try {
    for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
      await hold.renew();
      const before = await logIdentity(path);
      await copyBytes(path, copy, hold);
      await Deno.remove(`${copy}-wal`).catch(() => {});
      if (before.hasLog) await copyBytes(`${path}-wal`, `${copy}-wal`, hold);
      if ((await logIdentity(path)).text === before.text) return;
      await systemClock.sleep(PAUSE_MS);
    }
  } finally {
    await hold.release();
  }
  throw new CodedError(
    "unavailable",
    `Cannot copy state file "${path}": it changes faster than it can be read; back up to a faster ` +
      "disk, and run the command as a user with write access to the state file's directory",
  );
}

/**
 * Returns a value that changes when the log restarts, appears or disappears. If there is no log,
 * the value changes when the database file changes.
 */
async function logIdentity(path: string): Promise<{ hasLog: boolean; text: string }> {
  try {
    using log = await Deno.open(`${path}-wal`);
    const { ino } = await log.stat();
    const head = new Uint8Array(LOG_HEAD_BYTES);
    const count = await log.read(head);
    return { hasLog: true, text: `${ino} ${count} ${head.toHex()}` };
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    const { ino, size, mtime } = await Deno.stat(path);
    return { hasLog: false, text: `${ino} ${size} ${mtime?.getTime()}` };
  }
}

async function copyBytes(from: string, to: string, hold: CheckpointPause): Promise<void> {
  let source: Deno.FsFile;
  try {
    source = await Deno.open(from);
  } catch (error) {
    // The server exited and removed its log. The next attempt handles that.
    if (from.endsWith("-wal") && error instanceof Deno.errors.NotFound) return;
    throw error;
  }
  using reading = source;
  using target = await Deno.open(to, { write: true, create: true, truncate: true, mode: 0o600 });
  const buffer = new Uint8Array(CHUNK_BYTES);
  for (let count = await reading.read(buffer); count !== null; count = await reading.read(buffer)) {
    for (let at = 0; at < count;) at += await target.write(buffer.subarray(at, count));
    await hold.renew();
  }
}
