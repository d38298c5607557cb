// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores machine events and kernel logs in a SQLite file that is separate from the state store.
 *
 * Retention is limited by age, size per machine and total size. The oldest records are deleted
 * first. Records that the disk has no room for are dropped, and still reach readers that follow.
 *
 * @module
 */

import { nextTick } from "../../lib/base/tick.ts";
import { type Clock, earliestMs, latestMs } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Secret } from "../../lib/base/redact.ts";
import { createLineFeeds, type LogLine } from "./line_feeds.ts";
import { openMachineFile } from "./machine_file.ts";
import { createRecordCipher } from "./record_cipher.ts";
import { sharedTransactions } from "./transactions.ts";
import { createSpaceKeeper } from "./space_keeper.ts";
import type { Expendable } from "../../lib/base/disk.ts";
import type { Logger } from "../../lib/base/log.ts";

/** Why a record was removed. */
export type RemovalCause = "age" | "machineSize" | "totalSize" | "diskSpace";

export interface MachineStoreOptions {
  /** Called when a new event of a machine can be read. */
  readonly onEvent?: (machine: string) => void;
  /** The file, or `:memory:`. */
  readonly path: string;
  /** How long a record is kept after it was received, in ms. */
  readonly retentionMs: number;
  /** The size limit per machine, in bytes. */
  readonly bytesPerMachine: number;
  /** The size limit for all machines together, in bytes. */
  readonly bytesInTotal: number;
  /** The encryption key; absent if the store is not encrypted. */
  readonly key?: Secret<Uint8Array> | undefined;
  /** Previous keys, used only to decrypt older records. */
  readonly previous?: readonly Secret<Uint8Array>[] | undefined;
  readonly clock: Clock;
  readonly log?: Logger;
  /** Called with the number of records that were deleted, or dropped for lack of space. */
  readonly onRemoved: (cause: RemovalCause, count: number) => void;
}

/** Selects the lines that {@linkcode MachineStore.readLog} returns. */
export interface ReadLogOptions {
  /** The number of most recent lines to return; all lines when negative. */
  readonly tailLines: number;
  /** Keeps streaming new lines until the signal aborts. */
  readonly follow: boolean;
  readonly signal: AbortSignal;
}

/** The saved usage histories of clusters. */
export interface UsageRecords {
  read(key: string): Uint8Array | undefined;
  put(key: string, content: Uint8Array): void;
  removeExcept(keys: readonly string[]): void;
}

/** The store for machine events and kernel logs. */
export interface MachineStore extends Expendable {
  readonly usage: UsageRecords;
  hasEvent(machine: string, id: string): Promise<boolean>;
  /** Stores an event, unless the machine has already sent one with the same ID. */
  putEvent(machine: string, id: string, typeUrl: string, value: Uint8Array): Promise<void>;
  /**
   * Stores lines atomically. A line with the same `seq` and `clock` as a stored line of the same boot
   * is skipped. The first lines of every boot have the clock 0.
   *
   * The lines can be read at once, but reach the disk up to 20 seconds later. Those that a crash
   * loses are sent again when the machine reconnects, unless it has rebooted.
   */
  putLogLines(machine: string, lines: readonly string[], boot?: string): Promise<void>;
  /**
   * The lines of a machine's kernel log, oldest first.
   *
   * @throws CodedError `resourceExhausted` for a reader that falls too far behind.
   */
  readLog(machine: string, options: ReadLogOptions): AsyncIterable<LogLine>;
  /** The last events of a machine, oldest first. */
  readEvents(
    machine: string,
    count: number,
  ): readonly { typeUrl: string; value: Uint8Array; receivedMs: number }[];
  /** Deletes the records that are older than the retention period. */
  expire(): Promise<void>;
  close(): void;
}

/** The number of lines per database query. */
const PAGE_LINES = 1_000;

/** The number of expired records that are deleted per transaction. */
const EXPIRE_RECORDS = 100;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Opens the store. A missing file is created, readable only by its owner. */
export function openMachineStore(options: MachineStoreOptions): MachineStore {
  const { clock, onRemoved, retentionMs } = options;
  const file = openMachineFile(options.path);
  const cipher = createRecordCipher(options.key, options.previous);
  const feeds = createLineFeeds();
  const closing = new AbortController();
  const write = sharedTransactions(file, clock, closing.signal);
  const trim = (machine: string): void => {
    const ofMachine = file.trim(options.bytesPerMachine, machine);
    if (ofMachine > 0) onRemoved("machineSize", ofMachine);
    const ofAll = file.trim(options.bytesInTotal);
    if (ofAll > 0) onRemoved("totalSize", ofAll);
  };
  const space = createSpaceKeeper(file, { ...options, closing: closing.signal });
  return {
    giveWay: space.giveWay,
    usage: {
      read(key) {
        const record = file.readUsage(key);
        return record && cipher.open(record);
      },
      put: (key, content) => file.atomically(() => file.putUsage(key, cipher.seal(content))),
      removeExcept: (keys) => file.atomically(() => file.removeUsageExcept(keys)),
    },
    hasEvent: (machine, id) => Promise.try(() => file.hasEvent(machine, id)).catch(() => false),
    putEvent: async (machine, id, typeUrl, value) =>
      void await space.unlessFull(1, () =>
        write(() => {
          const record = cipher.seal(value);
          if (!file.insertEvent(machine, latestMs(clock), id, typeUrl, record)) return;
          trim(machine);
          return () => options.onEvent?.(machine);
        }, { records: 1, mayWait: false })),
    putLogLines: async (machine, lines, boot = "") => {
      const isStored = await space.unlessFull(lines.length, () =>
        write(() => {
          const receivedMs = latestMs(clock);
          const fresh = lines.filter((line) =>
            file.insertLine(
              machine,
              receivedMs,
              lineKey(line, boot),
              cipher.seal(encoder.encode(line)),
            )
          );
          if (fresh.length > 0) trim(machine);
          return () => fresh.forEach((text) => feeds.offer(machine, { text, receivedMs }));
        }, { records: lines.length, mayWait: true }));
      if (isStored) return;
      for (const text of lines) feeds.offer(machine, { text, receivedMs: latestMs(clock) });
    },
    readLog: async function* (machine, { tailLines, follow, signal }) {
      // Subscribe first, so that a line that arrives while the file is read is not missed.
      using feed = follow ? feeds.open(machine) : undefined;
      let after = file.numberBeforeTail(machine, tailLines);
      const last = file.lastNumber(machine);
      while (after < last && !signal.aborted) {
        const page = file.readLines(machine, after, last, PAGE_LINES);
        for (const { record, receivedMs } of page) {
          yield { text: decoder.decode(cipher.open(record)), receivedMs };
        }
        after = page.at(-1)?.number ?? last;
      }
      if (feed !== undefined) yield* feed.lines(signal);
    },
    readEvents: (machine, count) =>
      file.readEvents(machine, count).map((event) => ({
        ...event,
        value: cipher.open(event.record),
      })).reverse(),
    expire: async () => {
      const timeMs = earliestMs(clock) - retentionMs;
      while (!closing.signal.aborted && space.isStoring()) {
        const count = file.atomically(() => file.removeOlderThan(timeMs, EXPIRE_RECORDS));
        if (count > 0) onRemoved("age", count);
        if (count < EXPIRE_RECORDS) return;
        // Yield, so that a long log does not block the server's main thread.
        await nextTick();
      }
    },
    close: () => {
      closing.abort();
      try {
        file.close();
      } catch (error) {
        options.log?.warn("last machine logs not stored", { error });
      }
    },
  };
}

/** The key that deduplicates a machine's log lines, which a reconnect may deliver again. */
function lineKey(text: string, boot: string): string | null {
  try {
    const { seq, clock } = JSON.parse(text) as { seq?: unknown; clock?: unknown };
    return typeof seq === "number" && typeof clock === "number" ? `${seq}/${clock}/${boot}` : null;
  } catch {
    return null;
  }
}

/** A stub store for a server without a tunnel, which receives no events or logs. */
export function noMachineStore(): Pick<MachineStore, "readLog" | "readEvents" | "usage"> {
  return {
    usage: { read: () => undefined, put: () => {}, removeExcept: () => {} },
    readEvents: () => [],
    readLog: () => {
      throw new CodedError(
        "unavailable",
        "Cannot read machine logs: the WireGuard tunnel is disabled",
      );
    },
  };
}
