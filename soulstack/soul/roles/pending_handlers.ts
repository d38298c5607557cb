// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the notifications of a role on its host until their handlers have run. Ansible forgets
 * them when it is stopped or a handler fails, and the next run would find nothing to change.
 *
 * @module
 */

import { scryptSync } from "node:crypto";
import { formatError } from "../../../lib/base/errors.ts";
import { discard, replaceFile, unlessAbsent } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import type { RoleEvent } from "./events.ts";

/**
 * Other variables can be a correction, or can name another instance of a daemon. So the next run
 * always runs the handler, but only a run with the same variables removes the notification.
 */
interface Notification {
  readonly name: string;
  readonly varsDigest: string;
  readonly hasRunWithOtherVars?: boolean;
}

function read(file: string): Notification[] {
  try {
    return [...JSON.parse(unlessAbsent(() => Deno.readTextFileSync(file)) ?? "[]")];
  } catch (error) {
    throw failure(
      "handlers_unreadable",
      `Cannot read the pending handlers in "${file}": ${
        formatError(error)
      }; run them by hand, and remove the file`,
    );
  }
}

function sortKeys(_key: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1));
}

export class PendingHandlers {
  readonly #file: string;
  readonly #varsDigest: string;
  #earlier: Notification[];
  #saved: string;
  readonly #notified = new Set<string>();
  /** Those of the running task, which may have changed the host if it is stopped. */
  readonly #inDoubt = new Set<string>();
  /** Those whose handlers have begun. One can have several handlers, so all must succeed first. */
  readonly #flushing = new Set<string>();
  #hasHandlerFailed = false;
  #repeated: readonly string[] = [];

  constructor(file: string, vars: unknown) {
    this.#file = file;
    // The variables can contain passwords, so the digest is a slow one.
    this.#varsDigest = scryptSync(JSON.stringify(vars, sortKeys), file, 16).toHex();
    this.#earlier = read(file);
    this.#saved = JSON.stringify(this.#earlier);
  }

  /** The notifications of earlier runs that this run must still repeat. */
  get due(): string[] {
    const due = this.#earlier.filter((each) =>
      each.varsDigest === this.#varsDigest || !each.hasRunWithOtherVars
    );
    return [...new Set(due.map(({ name }) => name))];
  }

  get remaining(): string[] {
    return [...new Set([...this.due, ...this.#notified, ...this.#inDoubt])];
  }

  record(event: RoleEvent): void {
    switch (event.kind) {
      case "handler":
        return event.names.forEach((name) => this.#flushing.add(name));
      case "start":
        if (!event.isHandler) this.#endFlush();
        return event.notify.forEach((name) => this.#inDoubt.add(name));
      case "result":
        this.#hasHandlerFailed ||= event.isHandler && event.status === "failed";
        if (event.isChanged) this.#inDoubt.forEach((name) => this.#notified.add(name));
        return this.#inDoubt.clear();
      case "pending":
        this.#endFlush();
        this.#repeated = this.due;
        return;
      case "end":
        return this.#endFlush();
    }
  }

  /** After a successful play, Ansible has run every notified handler that the role still has. */
  recordSuccess(): void {
    this.#notified.clear();
    this.#close(new Set(this.#repeated));
  }

  async save(): Promise<void> {
    const varsDigest = this.#varsDigest;
    const own = this.#notified.union(this.#inDoubt);
    const all = [
      ...this.#earlier.filter((each) => each.varsDigest !== varsDigest || !own.has(each.name)),
      ...[...own].map((name) => ({ name, varsDigest })),
    ];
    const text = JSON.stringify(all);
    if (text === this.#saved) return;
    if (all.length === 0) discard(this.#file);
    else await replaceFile(this.#file, [new TextEncoder().encode(text)], { mode: 0o600 });
    this.#saved = text;
  }

  #endFlush(): void {
    if (!this.#hasHandlerFailed) this.#close(this.#flushing);
    this.#flushing.clear();
    this.#hasHandlerFailed = false;
  }

  #close(names: ReadonlySet<string>): void {
    for (const name of names) this.#notified.delete(name);
    this.#earlier = this.#earlier.flatMap((each) => {
      if (!names.has(each.name)) return each;
      return each.varsDigest === this.#varsDigest ? [] : { ...each, hasRunWithOtherVars: true };
    });
  }
}
