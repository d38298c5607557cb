// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Structured JSON logging. A log line has a constant lower-case message and fields from a fixed
 * list.
 *
 * @module
 */

import { escapeControls } from "./control_characters.ts";
import { formatError } from "./errors.ts";

/** Fields of a log line; never a secret. */
export interface LogFields {
  readonly controller?: string;
  readonly type?: string;
  readonly id?: string;
  readonly cluster?: string;
  readonly machine?: string;
  readonly host?: string;
  readonly run?: string;
  readonly incarnation?: string;
  readonly operator?: string;
  readonly address?: string;
  readonly attempt?: number;
  readonly count?: number;
  readonly durationMs?: number;
  readonly receiveBufferBytes?: number;
  readonly reason?: string;
  readonly error?: unknown;
}

/** The minimum severity that is logged. */
export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

/** Writes log lines. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export interface LoggerOptions {
  readonly level?: LogLevel;
  /** Receives each line with its newline; standard error when absent. */
  readonly write?: (line: string) => void;
}

const encoder = new TextEncoder();

/** The order of the levels by severity; `silent` is above all, so nothing is logged. */
const RANKS: Readonly<Record<LogLevel, number>> = {
  debug: 0,
  info: 1,
  warn: 2,
  error: 3,
  silent: 4,
};

/** Writes a line to standard error. If that is a file on a full disk, the line is dropped. */
function writeToStderr(line: string): void {
  try {
    Deno.stderr.writeSync(encoder.encode(line));
  } catch { /* No place is left to report it. */ }
}

/** Creates a logger of JSON lines. */
export function createLogger(options: LoggerOptions = {}): Logger {
  const write = options.write ?? writeToStderr;
  const least = RANKS[options.level ?? "info"];
  const at = (level: "debug" | "info" | "warn" | "error"): Logger["info"] => {
    if (RANKS[level] < least) return () => {};
    return (message, { error, ...rest } = {}) => {
      const fields = error === undefined ? rest : { ...rest, error: formatError(error) };
      const time = new Date().toISOString();
      write(`${escapeControls(JSON.stringify({ level, time, ...fields, msg: message }))}\n`);
    };
  };
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}

/** A logger that writes nothing. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};
