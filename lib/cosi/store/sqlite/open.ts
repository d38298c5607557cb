// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates and opens the SQLite state file, and translates SQLite errors into messages that say what
 * to do.
 *
 * @module
 */

import { randomBytes } from "node:crypto";
import {
  existsSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { CodedError, type ErrorCode } from "../../../base/errors.ts";
import { type Codec, KEY_CHECK } from "../codec.ts";
import { FORMAT } from "../format.ts";
import { SCHEMA } from "./layout.ts";
import { findDiskRefusal } from "../../../base/disk.ts";

/**
 * The number of log pages that triggers a checkpoint. A page that changes often is written once for
 * each checkpoint, so fewer and larger checkpoints cost less.
 */
export const LOG_PAGES = 4_000;

/** The size of a full log: a 32-byte header, then 4 KiB pages with a 24-byte header each. */
const LOG_BYTES = 32 + LOG_PAGES * (4096 + 24);

/**
 * The size to which an oversized log is truncated. The margin avoids truncating at every
 * checkpoint, so only a log that grew during a backup is affected.
 */
const LOG_LIMIT_BYTES = LOG_BYTES + (4 << 20);

/** Maps node:sqlite's error texts to advice, because its error codes are not always set. */
const ERROR_ADVICE: readonly (readonly [RegExp, ErrorCode, string])[] = [
  [/locked|busy/i, "unavailable", "another process has it open; only one server may use it"],
  [/full/i, "resourceExhausted", "no space is left on its disk; free up disk space"],
  [/readonly|read-only/i, "failedPrecondition", "it is read-only; give the server write access"],
  [
    /unable to open|ENOENT|ENOTDIR|EACCES|No such file/i,
    "failedPrecondition",
    "it or its directory cannot be opened; check the path",
  ],
  [
    /not a database|malformed|corrupt/i,
    "dataLoss",
    "it is damaged; restore it from a backup, nothing was changed",
  ],
];

/** Turns an error of SQLite into one that says what to do. */
export function explainSqliteError(doing: string, path: string, cause: unknown): CodedError {
  if (cause instanceof CodedError) return cause;
  const text = cause instanceof Error ? cause.message : String(cause);
  const meaning = ERROR_ADVICE.find(([pattern]) => pattern.test(text));
  return new CodedError(
    meaning?.[1] ?? "internal",
    `Cannot ${doing} state file "${path}": ${meaning?.[2] ?? "SQLite failed"}`,
    { cause },
  );
}

/** The extended result code `SQLITE_IOERR_WRITE`. */
const WRITE_FAILED = 778;

/**
 * Explains a failed transaction. One whose write to the log failed is incomplete there, so it is
 * refused. After other I/O errors its outcome is unknown.
 */
export function explainCommitError(path: string, cause: unknown): CodedError {
  const explained = explainSqliteError("write", path, cause);
  const isRefused = Reflect.get(Object(cause), "errcode") === WRITE_FAILED ||
    explained.code === "internal" && findDiskRefusal(path) === "readOnly";
  if (!isRefused) return explained;
  const advice = "its disk refuses writes; check whether it is read-only, over a quota or failing";
  return new CodedError("unavailable", `Cannot write state file "${path}": ${advice}`, { cause });
}

/**
 * Opens the database with an exclusive lock. A commit is durable only after the file that
 * {@linkcode openLog} returns has been synced.
 */
export function openDatabase(path: string): DatabaseSync {
  try {
    allocateLog(path);
    const database = new DatabaseSync(path);
    try {
      database.exec(`
        PRAGMA locking_mode = EXCLUSIVE;
        PRAGMA journal_mode = WAL;
        PRAGMA synchronous = NORMAL;
        PRAGMA secure_delete = ON;
        PRAGMA wal_autocheckpoint = ${LOG_PAGES};
        PRAGMA journal_size_limit = ${LOG_LIMIT_BYTES};
        BEGIN IMMEDIATE; COMMIT;
      `);
    } catch (error) {
      database.close();
      throw error;
    }
    return database;
  } catch (error) {
    if (findDiskRefusal(path) === "readOnly") {
      const advice = "its disk is read-only, where SQLite cannot lock it; mount it for writing";
      throw new CodedError("failedPrecondition", `Cannot open state file "${path}": ${advice}`);
    }
    throw explainSqliteError("open", path, error);
  }
}

/**
 * Opens the write-ahead log of an open database, so that it can be synced after each commit.
 *
 * With `synchronous = FULL`, the runtime's SQLite would call `fsync`, which also writes the
 * modification time. `fdatasync` on a preallocated log writes only the data. SQLite still syncs at
 * checkpoints.
 *
 * The file must stay open as long as the database. SQLite's locks are on a different file.
 */
export function openLog(path: string): number {
  try {
    return openSync(`${path}-wal`, "r+");
  } catch (error) {
    throw explainSqliteError("open", path, error);
  }
}

/**
 * Whether the log has been cut short, and has lost the last writes. An open database keeps its log at
 * the full size, and a closed one has none.
 */
export function isLogCutShort(path: string): boolean {
  return (statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? LOG_BYTES) < LOG_BYTES;
}

/** Gives an open log its full size again. The added zeros take no space. */
export function extendLog(log: number): void {
  try {
    if (fstatSync(log).size < LOG_BYTES) ftruncateSync(log, LOG_BYTES);
  } catch {
    // Under a limit of the file size the state still works, and is checked after a crash.
  }
}

/**
 * Preallocates a new write-ahead log, because appending to a file is a third slower than
 * overwriting it. SQLite treats zeros as an empty log. The finished file is hard-linked into place,
 * which never replaces a log that another process has created.
 */
function allocateLog(path: string): void {
  const log = `${path}-wal`;
  if (statSync(log, { throwIfNoEntry: false }) !== undefined) return;
  const draft = `${log}.new`;
  try {
    writeFileSync(draft, new Uint8Array(LOG_BYTES), { flush: true });
    linkSync(draft, log);
  } catch {
    // On a full disk the log grows as needed. Opening the database reports other causes better.
  }
  if (existsSync(draft)) rmSync(draft);
}

/**
 * Creates the file if it is missing. It is built under a temporary name, so it is never incomplete.
 */
export function createFile(path: string, codec: Codec): void {
  let size: number | undefined;
  try {
    size = statSync(path, { throwIfNoEntry: false })?.size;
  } catch (error) {
    throw explainSqliteError("open", path, error);
  }
  if (size === 0) {
    throw new CodedError(
      "dataLoss",
      `Cannot open state file "${path}": it is empty; restore it from a backup, ` +
        "or remove it to start with a new state",
    );
  }
  if (size !== undefined) return;
  const draft = `${path}.new`;
  try {
    rmSync(draft, { force: true });
    const database = new DatabaseSync(draft);
    try {
      database.exec(`PRAGMA synchronous = FULL; BEGIN; ${SCHEMA}`);
      const set = database.prepare("INSERT INTO meta (name, value) VALUES (?, ?)");
      set.run("format", Uint8Array.of(FORMAT));
      set.run("salt", randomBytes(16));
      set.run("keyCheck", codec.seal(KEY_CHECK));
      set.run("revision", new Uint8Array(8));
      set.run("epochs", new Uint8Array(0));
      database.exec("COMMIT");
    } finally {
      database.close();
    }
    renameSync(draft, path);
  } catch (error) {
    throw explainSqliteError("create", path, error);
  }
}
