// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Receives kernel logs from machines: one JSON object per line, over TCP inside the tunnel.
 *
 * Lines are stored as received, except that secrets are redacted: the kernel logs its command line,
 * and programs log their arguments.
 *
 * @module
 */

import { formatError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import type { ByteStream, IncomingStream, StreamListener } from "../../lib/rpc/stream/stream.ts";
import { redactLogLine } from "./log_secrets.ts";

/** Stores the lines of kernel logs. */
export interface KernelLogPort {
  /** The machine that owns a tunnel address, or `undefined`. */
  machineOf(remoteAddress: string): string | undefined;
  /**
   * Known secrets to redact from a machine's lines, in addition to those that are recognized by
   * pattern.
   */
  secretsOf?(machine: string): readonly string[];
  /** Stores the lines atomically. After an error, the call is retried with the same lines. */
  append(machine: string, lines: readonly string[]): Promise<void>;
}

/** Limits of the receiver. */
export const KERNEL_LOG_LIMITS = {
  /**
   * Concurrent connections per machine. A power cut leaves a dead one, so a further connection
   * replaces the oldest.
   */
  connectionsPerMachine: 4,
  /** The maximum length of a line, in bytes. A longer line closes the connection. */
  lineBytes: 64 * 1024,
} as const;

/** The dependencies of {@linkcode serveKernelLog}. */
export interface KernelLogOptions {
  readonly port: KernelLogPort;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Receives kernel logs until the listener is closed. */
export async function serveKernelLog(
  listener: StreamListener,
  options: KernelLogOptions,
): Promise<void> {
  const open = new Map<string, readonly Connection[]>();
  const running = new Set<Promise<void>>();
  for await (const incoming of listener) {
    const machine = options.port.machineOf(incoming.remoteAddress);
    if (machine === undefined) {
      incoming.stream.close();
      continue;
    }
    const connection = { stream: incoming.stream, stopped: new AbortController() };
    const all = [connection, ...open.get(machine) ?? []];
    all.splice(KERNEL_LOG_LIMITS.connectionsPerMachine).forEach(close);
    open.set(machine, all);
    const task = receive(incoming, machine, options, connection.stopped.signal).finally(() => {
      const left = open.get(machine)?.filter((each) => each !== connection) ?? [];
      if (left.length === 0) open.delete(machine);
      else open.set(machine, left);
      running.delete(task);
    });
    running.add(task);
  }
  for (const connections of open.values()) connections.forEach(close);
  await Promise.all(running);
}

interface Connection {
  readonly stream: ByteStream;
  /** Ends the retries of its lines. */
  readonly stopped: AbortController;
}

function close({ stream, stopped }: Connection): void {
  stopped.abort();
  stream.close();
}

async function receive(
  { stream }: IncomingStream,
  machine: string,
  options: KernelLogOptions,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const lines of readLines(stream, KERNEL_LOG_LIMITS.lineBytes)) {
      const secrets = options.port.secretsOf?.(machine);
      await store(machine, lines.map((line) => redactLogLine(line, secrets)), options, signal);
      if (signal.aborted) return;
    }
  } catch (error) {
    options.log.debug("kernel log connection ended", { machine, error });
  } finally {
    stream.close();
  }
}

/** Stores lines, and retries until it succeeds. No further lines are read meanwhile. */
async function store(
  machine: string,
  lines: readonly string[],
  { port, clock, log }: KernelLogOptions,
  signal: AbortSignal,
): Promise<void> {
  for (let attempt = 1; !signal.aborted; attempt++) {
    try {
      return await port.append(machine, lines);
    } catch (error) {
      log.warn("kernel log line not stored; retrying to write the machine's log", {
        machine,
        attempt,
        error: formatError(error),
      });
      await clock.sleep(backoffMs(attempt, { initialMs: 100, maximumMs: 10_000 }), signal);
    }
  }
}

const decoder = new TextDecoder();

const NOTHING = new Uint8Array(0);

const FIRST_BUFFER_BYTES = 1024;

/**
 * The read buffer grows to this size in a burst: a booting machine sends its first thousand lines
 * at once.
 */
const BURST_BUFFER_BYTES = 16 * 1024;

/**
 * The maximum number of lines per batch. Storing them blocks the thread for a few milliseconds,
 * however short they are.
 */
const LINES_AT_ONCE = 100;

/** Splits a stream into batches of non-empty lines. Throws if a line exceeds `maximumBytes`. */
export async function* readLines(
  stream: ByteStream,
  maximumBytes: number,
): AsyncGenerator<readonly string[]> {
  // Most machines log short lines and rarely, so an idle connection holds no buffer.
  const leastBytes = Math.min(FIRST_BUFFER_BYTES, maximumBytes + 1);
  let buffer = NOTHING;
  let filled = 0;
  while (true) {
    if (buffer === NOTHING) {
      await stream.whenReadable?.();
      buffer = new Uint8Array(leastBytes);
    }
    const count = await stream.read(buffer.subarray(filled));
    if (count === null) return;
    const end = filled + count;
    const lastEnd = buffer.subarray(filled, end).lastIndexOf(0x0a);
    const start = lastEnd < 0 ? 0 : filled + lastEnd + 1;
    yield* linesOf(buffer.subarray(0, start));
    buffer.copyWithin(0, start, end);
    filled = end - start;
    if (filled > maximumBytes) {
      throw new Error(`Kernel log line is longer than the limit of ${maximumBytes} bytes`);
    }
    if (end === buffer.length && (filled === end || end < BURST_BUFFER_BYTES)) {
      buffer = grown(buffer, maximumBytes + 1);
    } else if (filled === 0) buffer = NOTHING;
  }
}

function* linesOf(bytes: Uint8Array): Iterable<string[]> {
  const lines = decoder.decode(bytes).split("\n").map((line) => line.trim()).filter(Boolean);
  for (let at = 0; at < lines.length; at += LINES_AT_ONCE) {
    yield lines.slice(at, at + LINES_AT_ONCE);
  }
}

function grown(buffer: Uint8Array, maximumBytes: number): Uint8Array<ArrayBuffer> {
  const larger = new Uint8Array(Math.min(buffer.length * 2, maximumBytes));
  larger.set(buffer);
  return larger;
}
