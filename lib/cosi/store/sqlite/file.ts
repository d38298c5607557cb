// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes the SQLite state file. The calls are synchronous and run in a worker thread.
 *
 * @module
 */

import { closeSync, fdatasyncSync } from "node:fs";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { CodedError } from "../../../base/errors.ts";
import { type Codec, KEY_CHECK } from "../codec.ts";
import { decodeNumber, encodeNumbers, kindKey } from "../numbers.ts";
import { realPathOf } from "../real_path.ts";
import { CheckpointPauseWatcher } from "./checkpoint_pause.ts";
import { FORMAT, readFormat } from "../format.ts";
import { recordKey } from "./layout.ts";
import {
  createFile,
  explainCommitError,
  explainSqliteError,
  extendLog,
  isLogCutShort,
  LOG_PAGES,
  openDatabase,
  openLog,
} from "./open.ts";
import { countDelta } from "../../state/store.ts";

/** A kind in the file. */
export interface KindRow {
  readonly namespace: string;
  readonly type: string;
  readonly revision: number;
}

/** One change, as the main thread sends it. */
export interface FileChange {
  readonly namespace: string;
  readonly type: string;
  readonly id: string;
  /** The encoded resource; `undefined` for a deletion. */
  readonly wire: Uint8Array | undefined;
  readonly revision: number;
  /** Whether the record exists before this change. */
  readonly exists: boolean;
}

/** Changes that become durable together. */
export interface FileBatch {
  readonly changes: readonly FileChange[];
  readonly revision: number;
  readonly epochs: Uint8Array | undefined;
  readonly keyRotated: boolean;
}

/**
 * Reads the next rows as one value, because the runtime takes several times as long to create an
 * object and a buffer for each row.
 */
const NEXT_ROWS = `
  SELECT json_group_array(json_array(row, octet_length(value))) AS sizes,
    CAST(group_concat(value, '') AS BLOB) AS records
  FROM (SELECT rowid AS row, value FROM resources WHERE rowid > ? ORDER BY rowid LIMIT 128)`;

/** An open state file. */
export class SqliteFile {
  readonly path: string;
  readonly #database: DatabaseSync;
  /** The file descriptor of the write-ahead log. */
  readonly #log: number;
  readonly #codec: Codec;
  readonly #salt: Uint8Array;
  readonly #kinds = new Map<string, number>();
  readonly #copyWatch: CheckpointPauseWatcher;
  #isCopied = false;
  readonly #begin: StatementSync;
  readonly #commit: StatementSync;
  readonly #put: StatementSync;
  readonly #remove: StatementSync;
  readonly #touch: StatementSync;
  readonly #setMeta: StatementSync;
  /** The rows up to this one have been read. */
  #lastRow = -Infinity;
  #readCount = 0;

  /** @param onLostWrites Called before anything is written, if the log was cut short. */
  constructor(name: string, codec: Codec, onLostWrites?: () => void) {
    const path = this.path = realPathOf(name);
    this.#codec = codec;
    this.#copyWatch = new CheckpointPauseWatcher(path);
    createFile(path, codec);
    const hasLostWrites = isLogCutShort(path);
    this.#database = openDatabase(path);
    try {
      if (hasLostWrites) onLostWrites?.();
      this.#salt = this.#check();
      for (const row of this.#database.prepare("SELECT kind, namespace, type FROM kinds").all()) {
        const kind = { namespace: String(row.namespace), type: String(row.type) };
        this.#kinds.set(kindKey(kind), Number(row.kind));
      }
      const prepare = (sql: string): StatementSync => this.#database.prepare(sql);
      this.#begin = prepare("BEGIN IMMEDIATE");
      this.#commit = prepare("COMMIT");
      this.#put = prepare(
        "INSERT INTO resources (kind, id, value) VALUES (?, ?, ?) " +
          "ON CONFLICT (kind, id) DO UPDATE SET value = excluded.value",
      );
      this.#remove = prepare("DELETE FROM resources WHERE kind = ? AND id = ?");
      this.#touch = prepare("UPDATE kinds SET revision = ?, count = count + ? WHERE kind = ?");
      this.#setMeta = prepare("INSERT OR REPLACE INTO meta (name, value) VALUES (?, ?)");
      this.#log = openLog(path);
      extendLog(this.#log);
    } catch (error) {
      this.#database.close();
      throw explainSqliteError("read", path, error);
    }
  }

  #meta(name: string): Uint8Array {
    const row = this.#database.prepare("SELECT value FROM meta WHERE name = ?").get(name);
    if (row?.value instanceof Uint8Array) return row.value;
    throw new CodedError(
      "dataLoss",
      `Cannot read state file "${this.path}": its entry "${name}" is missing; restore it from a backup`,
    );
  }

  #format(): number {
    return readFormat(this.#meta("format"), `state file "${this.path}"`);
  }

  /** Checks format and key; returns the salt of the IDs. */
  #check(): Uint8Array {
    this.#format();
    try {
      this.#codec.open(this.#meta("keyCheck"));
    } catch (cause) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot read state file "${this.path}": it was written with a different state key; check state.key`,
        { cause },
      );
    }
    return this.#meta("salt");
  }

  /** Reads everything except the resources: the format, the revision, the epochs and the kinds. */
  head(): { format: number; revision: number; epochs: Uint8Array; kinds: KindRow[] } {
    const kinds = this.#database.prepare("SELECT namespace, type, revision FROM kinds").all();
    const revisions = kinds.map(({ revision }) => Number(revision));
    return {
      // A commit with changes stores its revision only in the rows of the changed kinds.
      revision: Math.max(decodeNumber(this.#meta("revision")), ...revisions),
      format: this.#format(),
      epochs: this.#meta("epochs"),
      kinds: kinds.map(({ namespace, type, revision }) => ({
        namespace: String(namespace),
        type: String(type),
        revision: Number(revision),
      })),
    };
  }

  /** Reads the next encoded resources, about `bytes` in total. Returns an empty list at the end. */
  nextResources(bytes: number): Uint8Array[] {
    const query = this.#database.prepare(NEXT_ROWS);
    const found: Uint8Array[] = [];
    for (let total = 0; total < bytes;) {
      const { sizes, records } = query.get(this.#lastRow) ?? {};
      const rows: [row: number, size: number][] = JSON.parse(String(sizes));
      if (rows.length === 0) break;
      const joined = records instanceof Uint8Array ? records : new Uint8Array(0);
      let at = 0;
      for (const [row, size] of rows) {
        const wire = this.#open(row, joined.subarray(at, at += size));
        this.#lastRow = Math.max(this.#lastRow, row);
        total += wire.length;
        found.push(wire);
      }
    }
    this.#readCount += found.length;
    if (found.length === 0) this.#checkAllRead();
    return found;
  }

  /** Each query continues after the highest row number, so a damaged number skips rows. */
  #checkAllRead(): void {
    const { count } = this.#database.prepare("SELECT count(*) AS count FROM resources").get() ?? {};
    if (this.#readCount >= Number(count)) return;
    throw new CodedError(
      "dataLoss",
      `Cannot read state file "${this.path}": only ${this.#readCount} of ${count} resources ` +
        "could be read; restore it from a backup, nothing was changed",
    );
  }

  /** Reads all encoded resources of some types. */
  resourcesOf(types: readonly string[]): Uint8Array[] {
    const query = this.#database.prepare(
      "SELECT rowid, value FROM resources WHERE kind IN (SELECT kind FROM kinds WHERE type = ?)",
    );
    return types.flatMap((type) => query.all(type))
      .map(({ rowid, value }) => this.#open(Number(rowid), value as Uint8Array));
  }

  #open(row: number, record: Uint8Array): Uint8Array {
    try {
      return this.#codec.open(record);
    } catch (cause) {
      // Queried only on error: each extra column in the main query adds 10% to the startup time.
      const names = this.#database.prepare("SELECT kind, id FROM resources WHERE rowid = ?")
        .get(row);
      const [kind] = [...this.#kinds].find(([, number]) => number === names?.kind) ?? ["unknown"];
      const id = (names?.id as Uint8Array).slice(0, 8);
      throw new CodedError(
        "dataLoss",
        `Cannot read state file "${this.path}": a record of ${
          kind.replace("\0", "/")
        } with hashed ` +
          `ID ${id.toHex()}… cannot be decrypted or decoded; restore the file from a backup, nothing was changed`,
        { cause },
      );
    }
  }

  /** Throws `dataLoss` if the number of resources of a kind differs from its stored count. */
  checkCounts(): void {
    const wrong = this.#database.prepare(`
      SELECT namespace, type, count AS expected, found FROM kinds LEFT JOIN
        (SELECT kind AS k, count(*) AS found FROM resources GROUP BY kind) ON k = kind
      WHERE count <> coalesce(found, 0)`).get();
    if (wrong === undefined) return;
    throw new CodedError(
      "dataLoss",
      `Cannot read state file "${this.path}": ${
        wrong.found ?? 0
      } of ${wrong.expected} resources of ` +
        `${wrong.namespace}/${wrong.type} were found; restore it from a backup, nothing was changed`,
    );
  }

  /** Makes changes durable, all or none. */
  commit({ changes, revision, epochs, keyRotated }: FileBatch): void {
    const kindsBefore = new Set(this.#kinds.keys());
    // Encrypt and compress before the file is locked.
    const records = changes.map(({ wire }) => wire && this.#codec.seal(wire));
    try {
      this.#waitForCopy();
      this.#begin.run();
      this.#write(changes, records);
      if (changes.at(-1)?.revision !== revision) {
        this.#setMeta.run("revision", encodeNumbers(revision));
      }
      if (epochs !== undefined) {
        this.#setMeta.run("epochs", epochs);
        this.#setMeta.run("format", Uint8Array.of(FORMAT));
      }
      if (keyRotated) this.#setMeta.run("keyCheck", this.#codec.seal(KEY_CHECK));
      this.#commit.run();
    } catch (error) {
      for (const key of this.#kinds.keys()) if (!kindsBefore.has(key)) this.#kinds.delete(key);
      if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
      throw explainCommitError(this.path, error);
    }
    this.#synchronise();
  }

  /** Pauses checkpoints while a backup copies the file. */
  #waitForCopy(): void {
    const isCopied = this.#copyWatch.isCopied();
    if (isCopied === this.#isCopied) return;
    this.#isCopied = isCopied;
    this.#database.exec(`PRAGMA wal_autocheckpoint = ${isCopied ? 0 : LOG_PAGES}`);
  }

  /** Syncs the committed data to disk. */
  #synchronise(): void {
    try {
      fdatasyncSync(this.#log);
    } catch (cause) {
      // After a failed sync, the content on disk is unknown, whatever the error code.
      throw new CodedError(
        "internal",
        `Cannot write state file "${this.path}": syncing its write-ahead log to disk failed`,
        { cause },
      );
    }
  }

  #write(changes: readonly FileChange[], records: readonly (Uint8Array | undefined)[]): void {
    const touched = new Map<number, { revision: number; delta: number }>();
    changes.forEach((change, index) => {
      const record = records[index];
      const kind = this.#kind(change);
      const id = recordKey(change.id, this.#salt);
      if (record === undefined) this.#remove.run(kind, id);
      else this.#put.run(kind, id, record);
      const delta = countDelta(change.exists, record !== undefined);
      const before = touched.get(kind)?.delta ?? 0;
      touched.set(kind, { revision: change.revision, delta: before + delta });
    });
    for (const [kind, { revision, delta }] of touched) this.#touch.run(revision, delta, kind);
  }

  #kind({ namespace, type }: FileChange): number {
    const key = kindKey({ namespace, type });
    const known = this.#kinds.get(key);
    if (known !== undefined) return known;
    const { lastInsertRowid } = this.#database.prepare(
      "INSERT INTO kinds (namespace, type, revision, count) VALUES (?, ?, 0, 0)",
    ).run(namespace, type);
    this.#kinds.set(key, Number(lastInsertRowid));
    return Number(lastInsertRowid);
  }

  /** Truncates the write-ahead log. In the main file, `secure_delete` already erases old data. */
  compact(): void {
    try {
      // VACUUM attaches a database, which the runtime forbids a process with few permissions.
      this.#database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
      extendLog(this.#log);
    } catch (error) {
      throw explainSqliteError("compact", this.path, error);
    }
  }

  close(): void {
    this.#database.close();
    closeSync(this.#log);
  }
}
