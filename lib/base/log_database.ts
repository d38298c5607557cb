// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The SQLite file of a log. A full or read-only disk does not keep it from being opened: its
 * statements fail until the disk works again.
 *
 * @module
 */

import { rmSync } from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import { findDiskRefusal } from "./disk.ts";
import { CodedError } from "./errors.ts";

export interface LogDatabaseOptions {
  /** The file, or `:memory:`. A missing file is created, readable only by its owner. */
  readonly path: string;
  /** Runs at every opening. */
  readonly schema: string;
  /** The name in errors, such as "audit log". */
  readonly name: string;
  /** What to do if the file cannot be opened for another reason than its disk. */
  readonly advice: string;
}

/** An open database with its prepared statements. */
export class LogDatabase {
  readonly #options: LogDatabaseOptions;
  readonly #statements = new Map<string, StatementSync>();
  #database: DatabaseSync | undefined;
  /** Why the regular opening has failed. */
  #refusal: CodedError | undefined;

  /** @throws CodedError `unavailable` for a wrong path or a damaged file. */
  constructor(options: LogDatabaseOptions) {
    this.#options = options;
    this.#open();
  }

  #open(): void {
    const { path, name, advice } = this.#options;
    this.close();
    try {
      this.#database = connect(this.#options);
    } catch (cause) {
      const refusal = path === ":memory:" ? undefined : findDiskRefusal(path);
      const why = refusal ? `its disk is ${refusal === "full" ? "full" : "read-only"}` : advice;
      this.#refusal = new CodedError("unavailable", `Cannot open ${name} "${path}": ${why}`, {
        cause,
      });
      if (refusal === undefined) throw this.#refusal;
      try {
        // With an exclusive lock, SQLite needs no space for a shared-memory file.
        this.#database = connect(this.#options, "PRAGMA locking_mode = EXCLUSIVE;");
      } catch { /* Reads report the refusal too. */ }
    }
  }

  get #opened(): DatabaseSync {
    if (this.#database !== undefined) return this.#database;
    throw this.#refusal ?? new CodedError("unavailable", `The ${this.#options.name} is closed`);
  }

  prepare(sql: string): StatementSync {
    const known = this.#statements.get(sql) ?? this.#opened.prepare(sql);
    this.#statements.set(sql, known);
    return known;
  }

  exec(sql: string): void {
    this.#opened.exec(sql);
  }

  /** The first column of the first row, if it is a number. */
  number(sql: string, ...values: number[]): number | undefined {
    const [value] = Object.values(this.prepare(sql).get(...values) ?? {});
    return typeof value === "number" ? value : undefined;
  }

  /** Begins a transaction. First repeats an opening that the disk has refused. */
  begin(): void {
    if (this.#refusal !== undefined) this.#open();
    this.exec("BEGIN IMMEDIATE");
  }

  /** Ends the transaction, unless SQLite has already rolled it back, as it does on a full disk. */
  rollBack(): void {
    if (this.#database?.isTransaction) this.#database.exec("ROLLBACK");
  }

  /** Replaces the file with an empty one. Unlike a `DELETE`, this needs no free space. */
  recreate(): void {
    this.close();
    try {
      for (const suffix of ["-wal", "-shm", ""]) {
        rmSync(this.#options.path + suffix, { force: true });
      }
    } finally {
      this.#open();
    }
  }

  close(): void {
    this.#database?.close();
    this.#statements.clear();
    this.#database = this.#refusal = undefined;
  }
}

function connect({ path, schema }: LogDatabaseOptions, first = ""): DatabaseSync {
  if (path !== ":memory:") {
    // SQLite creates its WAL and shared-memory files with the mode of the main file.
    Deno.openSync(path, { append: true, create: true, mode: 0o600 }).close();
  }
  const database = new DatabaseSync(path);
  try {
    database.exec(first + schema);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}
