// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The SQLite database of the machine store: its tables, size accounting and deletion of old
 * records.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { LogDatabase } from "../../lib/base/log_database.ts";

/** A stored line. */
export interface StoredLine {
  readonly number: number;
  readonly receivedMs: number;
  readonly record: Uint8Array;
}

/** A stored event. */
interface StoredEvent extends StoredLine {
  readonly typeUrl: string;
}

/** The open database. All calls are synchronous; each takes well under a millisecond. */
export interface MachineFile {
  /** Runs `work` in a transaction. All changes must be made inside one. */
  atomically<T>(work: () => T): T;
  /**
   * Like `atomically`, but leaves the transaction open for the next work. Reads of this object see
   * its changes. The next `atomically` or `close` commits them, and any failure discards them.
   */
  uncommitted<T>(work: () => T): T;
  hasEvent(machine: string, id: string): boolean;
  /** Returns false if the event is already stored. */
  insertEvent(
    machine: string,
    nowMs: number,
    id: string,
    typeUrl: string,
    record: Uint8Array,
  ): boolean;
  /** Returns false if a line with the same key is already stored. */
  insertLine(machine: string, nowMs: number, key: string | null, record: Uint8Array): boolean;
  /**
   * Deletes the oldest records of one machine, or of all, until the rest fit the limit. Returns the
   * number deleted.
   */
  trim(maximumBytes: number, machine?: string): number;
  /** Deletes up to `limit` records that were received before a time. Returns the number deleted. */
  removeOlderThan(timeMs: number, limit: number): number;
  /**
   * The record number that precedes the last `count` lines; 0 (all lines) if `count` is negative.
   */
  numberBeforeTail(machine: string, count: number): number;
  lastNumber(machine: string): number;
  readLines(machine: string, after: number, upTo: number, count: number): readonly StoredLine[];
  /** The most recent events, newest first. */
  readEvents(machine: string, count: number): readonly StoredEvent[];
  /** Each cluster has one record of its usage, outside the limits of age and size. */
  readUsage(key: string): Uint8Array | undefined;
  putUsage(key: string, record: Uint8Array): void;
  removeUsageExcept(keys: readonly string[]): void;
  /** The size of the file. */
  sizeBytes(): number;
  /**
   * Deletes about this many bytes of the oldest records and returns their space to the disk. Throws
   * if the disk is too full for that, or the file cannot shrink. Returns the number deleted.
   */
  shrink(bytes: number): number;
  /** Deletes everything, also on a full disk. Returns the number of records deleted. */
  clear(): number;
  close(): void;
}

const SCHEMA = `
  PRAGMA auto_vacuum = INCREMENTAL;
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  CREATE TABLE IF NOT EXISTS records (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    machine TEXT NOT NULL,
    received_ms INTEGER NOT NULL,
    kind INTEGER NOT NULL,
    record_key TEXT,
    type_url TEXT,
    record BLOB NOT NULL
  );
  CREATE INDEX IF NOT EXISTS records_by_machine ON records (machine, number);
  CREATE INDEX IF NOT EXISTS records_by_kind ON records (machine, kind, number);
  CREATE INDEX IF NOT EXISTS records_by_time ON records (received_ms);
  CREATE UNIQUE INDEX IF NOT EXISTS records_once ON records (machine, kind, record_key)
    WHERE record_key IS NOT NULL;
  CREATE TABLE IF NOT EXISTS sizes (machine TEXT PRIMARY KEY, bytes INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS usage (key TEXT PRIMARY KEY, record BLOB NOT NULL);
`;

const EVENT = 0;
const LINE = 1;

/** The approximate storage overhead of a record. */
const OVERHEAD_BYTES = 100;

/** Selects rows of type {@linkcode SizedRow}. */
const SELECT_SIZED =
  `SELECT number, machine, LENGTH(record) + ${OVERHEAD_BYTES} AS bytes FROM records`;

/** The number of records that one query selects for deletion. */
const STEP = 100;

/** Opens the database. A missing file is created, readable only by its owner. */
export function openMachineFile(path: string): MachineFile {
  const advice =
    "check machineStore.path and its permissions (this database holds machine logs and events)";
  return new SqliteMachineFile(
    new LogDatabase({ path, schema: SCHEMA, name: "machine store", advice }),
  );
}

interface SizedRow {
  readonly number: number;
  readonly machine: string;
  readonly bytes: number;
}

class SqliteMachineFile implements MachineFile {
  readonly #database: LogDatabase;
  #knownBytes: number | undefined;
  #isInTransaction = false;
  /**
   * The new sizes of the machines that the open transaction changed; written just before the
   * commit.
   */
  readonly #sizes = new Map<string, number>();

  constructor(database: LogDatabase) {
    this.#database = database;
  }

  get #totalBytes(): number {
    return this.#knownBytes ??= this.#database.number("SELECT SUM(bytes) FROM sizes") ?? 0;
  }

  atomically<T>(work: () => T): T {
    return this.uncommitted(() => {
      const result = work();
      const put = this.#database.prepare(
        "INSERT INTO sizes VALUES (?, ?) ON CONFLICT (machine) DO UPDATE SET bytes = excluded.bytes",
      );
      for (const [machine, bytes] of this.#sizes) put.run(machine, bytes);
      this.#database.exec("COMMIT");
      this.#isInTransaction = false;
      this.#sizes.clear();
      return result;
    });
  }

  uncommitted<T>(work: () => T): T {
    if (!this.#isInTransaction) this.#database.begin();
    this.#isInTransaction = true;
    try {
      return work();
    } catch (error) {
      this.#discard();
      throw error;
    }
  }

  #discard(): void {
    this.#knownBytes = undefined;
    this.#isInTransaction = false;
    this.#sizes.clear();
    this.#database.rollBack();
  }

  sizeBytes(): number {
    const of = (name: string): number => this.#database.number(`PRAGMA ${name}`) ?? 0;
    return of("page_count") * of("page_size");
  }

  shrink(bytes: number): number {
    if (this.#database.number("PRAGMA auto_vacuum") === 0) {
      throw new CodedError("failedPrecondition", "The file of an earlier release cannot shrink");
    }
    const removed = this.atomically(() => this.trim(Math.max(0, this.#totalBytes - bytes)));
    // Each step of this statement frees one page, so `all` runs it to completion.
    this.#database.prepare("PRAGMA incremental_vacuum").all();
    this.#database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").all();
    return removed;
  }

  clear(): number {
    this.#discard();
    const count = this.#database.number("SELECT COUNT(*) FROM records") ?? 0;
    const last = this.#database.number("SELECT seq FROM sqlite_sequence") ?? 0;
    this.#database.recreate();
    // Readers page by number, and the counter shows that the server has had machines.
    this.#database.prepare("INSERT INTO sqlite_sequence VALUES ('records', ?)").run(last);
    return count;
  }

  readUsage(key: string): Uint8Array | undefined {
    const record = this.#database.prepare("SELECT record FROM usage WHERE key = ?").get(key)
      ?.record;
    return record instanceof Uint8Array ? record : undefined;
  }

  putUsage(key: string, record: Uint8Array): void {
    this.#database.prepare("INSERT OR REPLACE INTO usage VALUES (?, ?)").run(key, record);
  }

  removeUsageExcept(keys: readonly string[]): void {
    this.#database.prepare("DELETE FROM usage WHERE key NOT IN (SELECT value FROM json_each(?))")
      .run(JSON.stringify(keys));
  }

  hasEvent(machine: string, id: string): boolean {
    return this.#database.prepare(
      "SELECT 1 FROM records WHERE machine = ? AND kind = ? AND record_key = ?",
    ).get(machine, EVENT, id) !== undefined;
  }

  insertEvent(
    machine: string,
    nowMs: number,
    id: string,
    typeUrl: string,
    record: Uint8Array,
  ): boolean {
    return this.#insert(machine, nowMs, EVENT, id, typeUrl, record);
  }

  insertLine(machine: string, nowMs: number, key: string | null, record: Uint8Array): boolean {
    return this.#insert(machine, nowMs, LINE, key, null, record);
  }

  #insert(
    machine: string,
    nowMs: number,
    kind: number,
    key: string | null,
    typeUrl: string | null,
    record: Uint8Array,
  ): boolean {
    const { changes } = this.#database.prepare(
      "INSERT OR IGNORE INTO records (machine, received_ms, kind, record_key, type_url, record) " +
        "VALUES (?, ?, ?, ?, ?, ?)",
    ).run(machine, nowMs, kind, key, typeUrl, record);
    if (Number(changes) === 0) return false;
    this.#resize(machine, record.length + OVERHEAD_BYTES);
    return true;
  }

  #resize(machine: string, bytes: number): void {
    this.#sizes.set(machine, this.#sizeOf(machine) + bytes);
    this.#knownBytes = this.#totalBytes + bytes;
  }

  trim(maximumBytes: number, machine?: string): number {
    let size = machine === undefined ? this.#totalBytes : this.#sizeOf(machine);
    let removed = 0;
    while (size > maximumBytes) {
      const oldest = this.#oldest(machine);
      if (oldest.length === 0) break;
      for (const row of oldest) {
        if (size <= maximumBytes) break;
        this.#remove(row);
        size -= row.bytes;
        removed += 1;
      }
    }
    return removed;
  }

  #sizeOf(machine: string): number {
    const known = this.#sizes.get(machine);
    if (known !== undefined) return known;
    const row = this.#database.prepare("SELECT bytes FROM sizes WHERE machine = ?").get(machine);
    return Number(row?.bytes ?? 0);
  }

  #oldest(machine: string | undefined): readonly SizedRow[] {
    const rows = machine === undefined
      ? this.#database.prepare(`${SELECT_SIZED} ORDER BY number LIMIT ${STEP}`).all()
      : this.#database.prepare(
        `${SELECT_SIZED} WHERE machine = ? ORDER BY number LIMIT ${STEP}`,
      ).all(machine);
    return rows as unknown as readonly SizedRow[];
  }

  #remove({ number, machine, bytes }: SizedRow): void {
    this.#database.prepare("DELETE FROM records WHERE number = ?").run(number);
    this.#resize(machine, -bytes);
  }

  removeOlderThan(timeMs: number, limit: number): number {
    const rows = this.#database.prepare(
      `${SELECT_SIZED} WHERE received_ms < ? ORDER BY received_ms LIMIT ?`,
    ).all(timeMs, limit) as unknown as readonly SizedRow[];
    rows.forEach((row) => this.#remove(row));
    return rows.length;
  }

  numberBeforeTail(machine: string, count: number): number {
    if (count < 0) return 0;
    const row = this.#database.prepare(
      "SELECT number FROM records WHERE machine = ? AND kind = ? ORDER BY number DESC LIMIT 1 OFFSET ?",
    ).get(machine, LINE, count);
    return Number(row?.number ?? 0);
  }

  lastNumber(machine: string): number {
    const row = this.#database.prepare(
      "SELECT MAX(number) AS number FROM records WHERE machine = ? AND kind = ?",
    ).get(machine, LINE);
    return Number(row?.number ?? 0);
  }

  readLines(machine: string, after: number, upTo: number, count: number): readonly StoredLine[] {
    return this.#database.prepare(
      "SELECT number, received_ms AS receivedMs, record FROM records " +
        "WHERE machine = ? AND kind = ? AND number > ? AND number <= ? ORDER BY number LIMIT ?",
    ).all(machine, LINE, after, upTo, count) as unknown as readonly StoredLine[];
  }

  readEvents(machine: string, count: number): readonly StoredEvent[] {
    return this.#database.prepare(
      "SELECT number, received_ms AS receivedMs, type_url AS typeUrl, record FROM records " +
        "WHERE machine = ? AND kind = ? ORDER BY number DESC LIMIT ?",
    ).all(machine, EVENT, count) as unknown as readonly StoredEvent[];
  }

  close(): void {
    try {
      if (this.#isInTransaction) this.atomically(() => {});
    } finally {
      this.#database.close();
    }
  }
}
