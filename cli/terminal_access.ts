// SPDX-License-Identifier: AGPL-3.0-or-later

/** What `terminal.ts` needs from an operating system. @module */

/** A terminal whose calls return the number of bytes, as those of `Deno.stdin` do. */
export interface Terminal {
  writeSync(bytes: Uint8Array): number;
  read(bytes: Uint8Array): Promise<number | null>;
}

/** The terminal and the standard input of a process with redirected streams. */
export interface TerminalAccess {
  findTerminal(): Terminal | undefined;
  /** Copies the start of standard input, and returns its length. Not positive without input. */
  peek(bytes: Uint8Array, waitMs: number): number;
}
