// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the terminal output of all commands. Output contains text from machines and other users,
 * so every control character is escaped unless the program marked it with {@linkcode terminalCode}.
 *
 * @module
 */

import { escapeControls, escapeDirections } from "../lib/base/control_characters.ts";

const encoder = new TextEncoder();

/** Encloses the program's own escape sequences. It is random, so no input can contain it. */
const MARK = crypto.randomUUID();

/** Marks a constant escape sequence, such as a color, to be written unchanged. */
export function terminalCode(sequence: string): string {
  return `${MARK}${sequence}${MARK}`;
}

/** Escapes the control characters of a text, except those marked by {@linkcode terminalCode}. */
export function sanitize(text: string): string {
  return text.split(MARK).map((part, index) => index % 2 === 0 ? escapeControls(part) : part)
    .join("");
}

/** Writes to standard output. By default the process exits when the reader, such as `head`, does. */
export function writeOutput(text: string, onGone: () => void = () => Deno.exit(0)): void {
  // In unquoted YAML the escape would change the value, so a file or a pipe keeps these characters.
  const bytes = encoder.encode(sanitize(Deno.stdout.isTerminal() ? escapeDirections(text) : text));
  try {
    for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
  } catch (error) {
    if (error instanceof Deno.errors.BrokenPipe) return onGone();
    throw error;
  }
}

/** Makes the console escape control characters in the same way. Call it once at startup. */
export function sanitizeConsole(): void {
  for (const level of ["log", "info", "warn", "error"] as const) {
    const write = console[level];
    console[level] = (...values: unknown[]) =>
      write(
        ...values.map((value) =>
          typeof value === "string" ? sanitize(escapeDirections(value)) : value
        ),
      );
  }
}

/** Whether the output goes to a terminal and `NO_COLOR` is not set. */
export function isColorTerminal(): boolean {
  return Deno.stdout.isTerminal() && !Deno.noColor;
}
