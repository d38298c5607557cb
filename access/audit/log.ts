// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the audit log and enforces its retention and size limits.
 *
 * An event for a change is written before the caller gets its response. Frequent access events are
 * batched into one transaction. An unwritable file does not block work on clusters: events are
 * buffered in memory, and if the buffer is full the log later records how many events were lost.
 * Refusing requests instead would turn a full disk into an outage of every cluster's API.
 *
 * @module
 */

import { type Clock, earliestMs } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import { nextTick } from "../../lib/base/tick.ts";
import type { AuditEvent } from "./event.ts";
import { AuditFile } from "./file.ts";
import { type AuditRecord, gapRecord, recordOf } from "./record.ts";
import { createRefusalLimit } from "./refusal_limit.ts";

export interface AuditLogOptions {
  readonly path: string;
  readonly retentionMs: number;
  readonly maximumBytes: number;
  readonly clock: Clock;
  readonly log: Logger;
  /** Counts events by outcome. */
  readonly count: (
    outcome: "written" | "limited" | "lost" | "expired" | "displaced",
    events: number,
  ) => void;
}

const FREQUENT: ReadonlySet<AuditEvent["type"]> = new Set([
  "k8s_access",
  "talos_access",
  "refusal",
]);

/** The interval between maintenance runs (write, sync and trim), in ms. */
const ROUND_MS = 500;

/** The number of buffered records that triggers a write. */
const BATCH = 128;

/** Size limit of the buffer while the file is unwritable, in characters. */
const MAX_WAITING = 8 << 20;

/** An open audit log. */
export class AuditLog {
  readonly file: AuditFile;
  /** Each makes another thread pass on the events that it has buffered. */
  readonly sources: (() => Promise<void>)[] = [];
  readonly #options: AuditLogOptions;
  readonly #limit: ReturnType<typeof createRefusalLimit>;
  readonly #followers = new Set<() => void>();
  #waiting: AuditRecord[] = [];
  #waitingLength = 0;
  #lost = 0;
  #isSynced = true;
  #isFailing = false;
  #error: unknown;

  constructor(options: AuditLogOptions) {
    this.#options = options;
    this.#limit = createRefusalLimit(options.clock);
    this.file = new AuditFile(options.path);
  }

  /** Records an event. It never blocks or throws. */
  write(incoming: AuditEvent): void {
    const event = this.#limit(incoming);
    if (event === undefined) return this.#options.count("limited", 1);
    if (this.#waitingLength >= MAX_WAITING && this.#isFailing) {
      this.#lost++;
      return this.#options.count("lost", 1);
    }
    // While the clock is behind, an event must not be dated so early that it expires at once.
    const latestMs = this.#options.clock.bounds?.().latestMs ?? 0;
    const isBehind = latestMs > this.#options.clock.nowMs();
    const record = recordOf(isBehind ? { ...event, timeMs: latestMs } : event);
    this.#waiting.push(record);
    this.#waitingLength += record.line.length;
    if (this.#isFailing) return;
    if (!FREQUENT.has(event.type) || this.#waiting.length >= BATCH) this.flush();
  }

  /** Writes the buffered events, if the file is writable. */
  flush(): void {
    if (this.#waiting.length === 0) return;
    const { clock, count, log } = this.#options;
    const gap = this.#lost === 0 ? [] : [gapRecord(this.#lost, clock.nowMs())];
    try {
      this.file.append([...this.#waiting, ...gap]);
    } catch (error) {
      return this.#fail(error);
    }
    if (this.#isFailing) log.info("audit log is writable again");
    count("written", this.#waiting.length);
    this.#waiting = [];
    this.#waitingLength = this.#lost = 0;
    this.#isSynced = this.#isFailing = false;
    for (const wake of this.#followers) wake();
  }

  /** Writes the buffered events of all threads, so that a reader finds every earlier request. */
  async flushAll(): Promise<void> {
    for (const flush of this.sources) await flush();
    this.flush();
  }

  #fail(error: unknown): void {
    if (!this.#isFailing) this.#options.log.error("audit log cannot be written", { error });
    this.#isFailing = true;
    this.#error = error;
  }

  /** Why events wait in memory; `undefined` while none does for that reason. */
  get error(): unknown {
    return this.#isFailing && this.#waiting.length > 0 ? this.#error : undefined;
  }

  /** Resolves when new records are written or the signal aborts. */
  waitForAppend(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#followers.delete(wake);
        signal.removeEventListener("abort", wake);
        resolve();
      };
      this.#followers.add(wake);
      signal.addEventListener("abort", wake);
      if (signal.aborted) wake();
    });
  }

  /** Flushes, syncs, and enforces the retention and size limits, for at most `ROUND_MS`. */
  async maintain(): Promise<void> {
    const { clock, retentionMs, maximumBytes, count } = this.#options;
    this.flush();
    try {
      if (!this.#isSynced) {
        this.#isSynced = true;
        await this.file.sync();
      }
      for (const endMs = clock.nowMs() + ROUND_MS; clock.nowMs() < endMs; await nextTick()) {
        const expired = this.file.removeOldest(4 * BATCH, earliestMs(clock) - retentionMs);
        const excess = expired > 0 ? 0 : this.file.sizeBytes() - maximumBytes;
        // A record typically has a few hundred bytes, so this approaches the limit from above.
        const displaced = excess > 0
          ? this.file.removeOldest(Math.min(16 * BATCH, Math.ceil(excess / 2048)))
          : 0;
        if (expired + displaced === 0) return;
        count(expired > 0 ? "expired" : "displaced", expired + displaced);
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Maintains the log until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.maintain();
      await this.#options.clock.sleep(ROUND_MS, signal);
    }
  }

  /** Writes the buffered events and closes the file. */
  close(): void {
    this.flush();
    // The server's log usually goes to another place, and is the last one left.
    for (const { line } of this.#waiting) {
      this.#options.log.warn("audit event not stored", { reason: line.trim() });
    }
    if (this.#lost > 0) this.#options.log.error("audit events lost", { count: this.#lost });
    this.file.close();
  }
}
