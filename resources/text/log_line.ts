// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the kernel log lines that machines send. @module */

/** A line of a machine's log. */
interface LogEntry {
  readonly time?: string | undefined;
  readonly level?: string | undefined;
  readonly facility?: string | undefined;
  readonly message: string;
}

/** Reads a machine's JSON log line. Any other line is only a message. */
export function entryOf(line: string): LogEntry {
  const text = (value: unknown) => typeof value === "string" ? value : undefined;
  try {
    const { msg, "talos-time": time, "talos-level": level, facility, received } = JSON.parse(line);
    if (typeof msg !== "string") return { message: line };
    return {
      time: text(earlier(time, received)),
      level: text(level),
      facility: text(facility),
      message: msg.trimEnd(),
    };
  } catch {
    return { message: line };
  }
}

/** Formats a machine's JSON log line as text: time, level, facility and message. */
export function readableLine(line: string): string {
  const { time, level, facility, message } = entryOf(line);
  return [time, level, facility, message].filter((part) => part !== undefined).join(" ");
}

/** Returns the earlier time, because a machine's clock can be ahead of the server's. */
function earlier(written: unknown, received: unknown): unknown {
  if (typeof written !== "string" || typeof received !== "string") return written ?? received;
  return Date.parse(written) > Date.parse(received) ? received : written;
}
