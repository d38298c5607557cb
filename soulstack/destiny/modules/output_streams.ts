// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the output of a command from its result. `stdout` and `stderr` have the beginning of each
 * stream, and `stdout_tail` and `stderr_tail` the end of a stream that was cut.
 *
 * @module
 */

export const STREAMS = ["stdout", "stderr"] as const;

export type Stream = (typeof STREAMS)[number];

type Fields = Readonly<Record<string, unknown>>;

/** The size at which agents cut each stream. */
export const STREAM_BYTES = 64 << 10;

/** The result fields that have output. */
export const OUTPUT_FIELDS = [...STREAMS, "stdout_tail", "stderr_tail", "output_tail"];

/** Returns a field that is text. An agent may send any value. */
export function textField(fields: Fields, key: string): string {
  return typeof fields[key] === "string" ? fields[key] : "";
}

/** Whether the agent has cut a stream. */
export function isCut(fields: Fields, stream: Stream): boolean {
  return new TextEncoder().encode(textField(fields, stream)).length >= STREAM_BYTES;
}

/** Returns the end of a stream that was cut, or an empty string. */
export function tailOf(fields: Fields, stream: Stream): string {
  return isCut(fields, stream) ? textField(fields, `${stream}_tail`) : "";
}

/** Returns the last lines of both streams. If both have any, each line names its stream. */
export function lastLines(fields: Fields, count: number): string[] {
  const streams = STREAMS.map((stream) => ({
    stream,
    lines: (tailOf(fields, stream) || textField(fields, stream)).split(/\r?\n/)
      .filter((line) => line.trim() !== "").slice(-count),
  })).filter(({ lines }) => lines.length > 0);
  return streams.flatMap(({ stream, lines }) =>
    streams.length > 1 ? lines.map((line) => `${stream}: ${line}`) : lines
  );
}
