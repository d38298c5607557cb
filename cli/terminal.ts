// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the terminal on which a person can be asked, also if the standard streams are redirected.
 *
 * Deno can neither write to `/dev/tty` or the Windows console without all permissions, nor tell a
 * background job, nor look at standard input without consuming it. The few C functions for that are
 * bound before the FFI permission is revoked. None of those that stay bound opens a file.
 *
 * @module
 */

import { decodeLeniently } from "../lib/base/text_encoding.ts";
import { HOST } from "./platform.ts";
import type { Terminal, TerminalAccess } from "./terminal_access.ts";
import { bindUnixTerminal } from "./terminal_unix.ts";
import { bindWindowsConsole } from "./terminal_windows.ts";

/** How long the writer of a pipe has to send its first line. */
const INPUT_WAIT_MS = 200;

let access: TerminalAccess | undefined;

function isAttached(): boolean {
  return Deno.stdin.isTerminal() && Deno.stderr.isTerminal();
}

/** Call it before permissions are revoked. Without it, only the standard streams are used. */
export function prepareTerminal(): void {
  if (isAttached() || Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return;
  const mayAsk = HOST.variable("BATUTA_TERMINAL_PROMPT") !== "0";
  access = HOST.os === "windows" ? bindWindowsConsole(mayAsk) : bindUnixTerminal(mayAsk);
}

/** The terminal to ask on; `undefined` without one, and in a redirected background job. */
export function findTerminal(): Terminal | undefined {
  if (!isAttached()) return access?.findTerminal();
  return {
    writeSync: (bytes) => Deno.stderr.writeSync(bytes),
    read: (bytes) => Deno.stdin.read(bytes),
  };
}

/**
 * The start of redirected standard input; empty if none arrives soon. The input is not consumed,
 * because it may belong to a loop around the command.
 */
export function peekInput(): string {
  if (access === undefined || Deno.stdin.isTerminal()) return "";
  const bytes = new Uint8Array(64);
  return decodeLeniently(bytes.subarray(0, Math.max(0, access.peek(bytes, INPUT_WAIT_MS))));
}
