// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Standard output, whose reader may leave at any time.
 *
 * @module
 */

const encoder = new TextEncoder();

/**
 * Writes a text. A reader that went away, such as `head`, ends the process quietly: there is nobody
 * left to write for.
 */
export function writeOutput(text: string, onGone: () => void = () => Deno.exit(0)): void {
  const bytes = encoder.encode(text);
  try {
    for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
  } catch (error) {
    if (error instanceof Deno.errors.BrokenPipe) return onGone();
    throw error;
  }
}

/** Whether a person reads the output, who has not asked for plain text. */
export function isFancy(): boolean {
  return Deno.stdout.isTerminal() && !Deno.noColor;
}
