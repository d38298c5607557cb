// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the audit log in a SQLite file. IDs increase by one and are never reused, and only the
 * oldest records are deleted. The stored records are therefore one contiguous range of IDs, and
 * each statement works on a small part of that range.
 *
 * @module
 */

import { LogDatabase } from "../../lib/base/log_database.ts";
import type { AuditRecord } from "./record.ts";

/** The path for an in-memory log, which is lost when the process exits. */
export const IN_MEMORY = ":memory:";

// A commit does not call fsync: it survives a process crash at once, and a power loss after `sync`.
const SCHEMA = `
  PRAGMA auto_vacuum = INCREMENTAL;
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  PRAGMA journal_size_limit = 4194304;
  CREATE TABLE IF NOT EXISTS events (
    id INTEGER PRIMARY KEY AUTOINCREMENT, timeMs INTEGER NOT NULL, type TEXT NOT NULL,
    resourceType TEXT NOT NULL, resourceId TEXT NOT NULL, cluster TEXT NOT NULL,
    actor TEXT NOT NULL, line TEXT NOT NULL
  ) STRICT;
  CREATE INDEX IF NOT EXISTS events_by_time ON events (timeMs);`;

/** The values that records must match. An empty string matches everything. */
export interface AuditFilter extends Partial<Omit<AuditRecord, "line" | "timeMs">> {
  readonly fromMs?: number;
  /** Exclusive. */
  readonly untilMs?: number;
}

/** A record with its ID. */
export interface StoredRecord extends AuditRecord {
  readonly id: number;
}

const ANY = {
  fromMs: 0,
  untilMs: Number.MAX_SAFE_INTEGER,
  type: "",
  resourceType: "",
  resourceId: "",
  cluster: "",
  actor: "",
};

/** How many index entries are read to find the first record after a recent time. */
const RECENT = 50_000;

/** An open audit log database. */
export class AuditFile {
  readonly #path: string;
  readonly #database: LogDatabase;

  /** Opens the file. A missing file is created with mode 0600. */
  constructor(path: string) {
    this.#path = path;
    const advice = "check audit.path and its permissions, or move a damaged file away";
    this.#database = new LogDatabase({ path, schema: SCHEMA, name: "audit log", advice });
  }

  /** The last ID that was given out; 0 before the first. */
  lastId(): number {
    return this.#database.number("SELECT seq FROM sqlite_sequence") ?? 0;
  }

  /** The oldest stored ID, or the next ID to be assigned if the log is empty. */
  firstId(): number {
    return this.#database.number("SELECT MIN(id) FROM events") ?? this.lastId() + 1;
  }

  /** An ID before which all records are older than `timeMs`, even if the clock was changed. */
  firstIdSince(timeMs: number): number {
    const sql = `SELECT IIF(COUNT(*) < ${RECENT}, MIN(id), 0)
      FROM (SELECT id FROM events WHERE timeMs >= ? LIMIT ${RECENT})`;
    return Math.max(this.#database.number(sql, timeMs) ?? this.lastId() + 1, this.firstId());
  }

  /** The bytes of the pages in use. */
  sizeBytes(): number {
    const of = (name: string): number => this.#database.number(`PRAGMA ${name}`) ?? 0;
    return (of("page_count") - of("freelist_count")) * of("page_size");
  }

  /** Writes all of the records, or none. */
  append(records: readonly AuditRecord[]): void {
    this.#database.begin();
    try {
      const insert = this.#database.prepare(
        "INSERT INTO events VALUES (NULL, ?, ?, ?, ?, ?, ?, ?)",
      );
      for (const { timeMs, type, resourceType, resourceId, cluster, actor, line } of records) {
        insert.run(Math.floor(timeMs), type, resourceType, resourceId, cluster, actor, line);
      }
      this.#database.exec("COMMIT");
    } finally {
      this.#database.rollBack();
    }
  }

  /** Returns the records with IDs from `first` to `last` that match the filter, oldest first. */
  read(first: number, last: number, filter: AuditFilter = {}): StoredRecord[] {
    return this.#database.prepare(`SELECT * FROM events NOT INDEXED
      WHERE id BETWEEN :first AND :last AND timeMs >= :fromMs AND timeMs < :untilMs
        AND :type IN ('', type) AND :resourceId IN ('', resourceId) AND :cluster IN ('', cluster)
        AND :resourceType COLLATE NOCASE IN ('', resourceType) AND :actor COLLATE NOCASE IN ('', actor)
      ORDER BY id`).all({ ...ANY, ...filter, first, last }) as unknown as StoredRecord[];
  }

  /**
   * Deletes up to `count` of the oldest records, stopping at the first that is not older than
   * `beforeMs`.
   */
  removeOldest(count: number, beforeMs = ANY.untilMs): number {
    const first = this.firstId();
    const kept = "SELECT MIN(id) FROM events NOT INDEXED WHERE id < ? AND timeMs >= ?";
    const end = this.#database.number(kept, first + count, beforeMs) ??
      Math.min(first + count, this.lastId() + 1);
    if (end === first) return 0;
    const { changes } = this.#database.prepare("DELETE FROM events WHERE id < ?").run(end);
    // Each step of this statement frees one page, so `all` runs it to completion.
    this.#database.prepare("PRAGMA incremental_vacuum").all();
    return Number(changes);
  }

  /** Flushes all written records to disk without blocking the event loop. */
  async sync(): Promise<void> {
    if (this.#path === IN_MEMORY) return;
    // SQLite holds no lock on the WAL file, so closing this descriptor releases none of its locks.
    const journal = await Deno.open(`${await Deno.realPath(this.#path)}-wal`, { write: true });
    try {
      await journal.syncData();
    } finally {
      journal.close();
    }
  }

  close(): void {
    this.#database.close();
  }
}
