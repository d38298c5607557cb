// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The kernel log of a machine: kept for dmesg, and sent to the server as JSON, one object a line.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import { createSignal, type Signal } from "../signal.ts";

/** The severity of a line, named as in the log protocol. */
export type KernelLevel = "error" | "warn" | "info" | "debug";

/** One line. */
export interface KernelLine {
  /** Counts from 0 in each boot. */
  readonly seq: number;
  readonly timeMs: number;
  /** Since boot, in microseconds. */
  readonly clockUs: number;
  readonly level: KernelLevel;
  readonly facility: "kern" | "user";
  readonly message: string;
}

/** The lines of one boot, the last {@linkcode CAPACITY} of them. */
export interface KernelLog {
  write(level: KernelLevel, message: string, facility?: "kern" | "user"): void;
  lines(): readonly KernelLine[];
  readonly changed: Signal;
}

const CAPACITY = 500;

/** Priorities of syslog by level. */
const PRIORITY: Readonly<Record<KernelLevel, string>> = {
  error: "err",
  warn: "warning",
  info: "info",
  debug: "debug",
};

/** The timeout of a write. After a failure, the machine waits for {@linkcode RETRY_MS}. */
const SEND_TIMEOUT_MS = 5_000;
const RETRY_MS = 1_000;

/** Creates an empty log. */
export function createKernelLog(nowMs: () => number): KernelLog {
  const startedMs = nowMs();
  const kept: KernelLine[] = [];
  const changed = createSignal();
  let seq = 0;
  return {
    write: (level, message, facility = "user") => {
      const timeMs = nowMs();
      kept.push({
        seq: seq++,
        timeMs,
        clockUs: Math.round((timeMs - startedMs) * 1000),
        level,
        facility,
        message,
      });
      if (kept.length > CAPACITY) kept.shift();
      changed.fire();
    },
    lines: () => kept,
    changed,
  };
}

/** A line as dmesg prints it. */
export function formatKernelLine({ timeMs, facility, level, message }: KernelLine): string {
  const time = new Date(timeMs).toISOString();
  return `${facility}: ${PRIORITY[level].padStart(7)}: [${time}]: ${message}\n`;
}

/** Encodes a line as JSON for the log receiver. */
export function encodeKernelLine(line: KernelLine): string {
  return JSON.stringify({
    msg: line.message,
    "talos-time": new Date(line.timeMs).toISOString(),
    "talos-level": line.level,
    facility: line.facility,
    seq: line.seq,
    clock: line.clockUs,
    priority: PRIORITY[line.level],
  }) + "\n";
}

export interface KernelLogSender {
  readonly log: KernelLog;
  dial(signal: AbortSignal): Promise<ByteStream>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Sends existing and new lines until the signal aborts. A line whose write fails is resent over a
 * new connection, so the receiver may see it twice.
 */
export async function sendKernelLog({ log, dial, clock, signal }: KernelLogSender): Promise<void> {
  let next = 0;
  const encoder = new TextEncoder();
  while (!signal.aborted) {
    let stream: ByteStream | undefined;
    try {
      stream = await dial(AbortSignal.any([signal, AbortSignal.timeout(SEND_TIMEOUT_MS)]));
      for (;;) {
        await log.changed.until(() => (log.lines().at(-1)?.seq ?? -1) >= next, signal);
        const line = log.lines().find(({ seq }) => seq >= next);
        if (line === undefined) continue;
        await writeInTime(stream, encoder.encode(encodeKernelLine(line)));
        next = line.seq + 1;
      }
    } catch {
      // The receiver is unreachable. Like Talos, retry without logging.
      await clock.sleep(RETRY_MS, signal);
    } finally {
      stream?.close();
    }
  }
}

/** Writes all bytes, and closes the stream if the write times out. */
async function writeInTime(stream: ByteStream, data: Uint8Array): Promise<void> {
  const timer = setTimeout(() => stream.close(), SEND_TIMEOUT_MS);
  try {
    await writeAll(stream, data);
  } finally {
    clearTimeout(timer);
  }
}
