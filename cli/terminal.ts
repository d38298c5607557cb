// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the terminal on which a person can be asked, also if the standard streams are redirected.
 *
 * Deno can neither write to `/dev/tty` without all permissions, nor tell a background job, nor look
 * at standard input without consuming it. The few C functions for that are bound before the FFI
 * permission is revoked. None of them opens a file.
 *
 * @module
 */

import { openCLibrary } from "../base/c_library.ts";
import { codeOf } from "../base/errors.ts";

/** A terminal whose calls return the number of bytes, as those of `Deno.stdin` do. */
export interface Terminal {
  writeSync(bytes: Uint8Array): number;
  readSync(bytes: Uint8Array): number | null;
}

const SYMBOLS = {
  getpgrp: { parameters: [], result: "i32" },
  tcgetpgrp: { parameters: ["i32"], result: "i32" },
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  pipe: { parameters: ["buffer"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  tee: { parameters: ["i32", "i32", "usize", "u32"], result: "isize" },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
  lseek: { parameters: ["i32", "i64", "i32"], result: "i64" },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize" },
} as const;

const STARTUP_SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32" },
  sigaction: { parameters: ["i32", "pointer", "buffer"], result: "i32" },
} as const;

const [STDIN, SEEK_CUR, POLLIN, MSG_PEEK, SIGINT, SIG_IGN] = [0, 1, 1, 2, 2, 1n];
const O_RDWR_CLOEXEC = 0x80002;
/** How long the writer of a pipe has to send its first line. */
const INPUT_WAIT_MS = 200;

let libc: Deno.DynamicLibrary<typeof SYMBOLS>["symbols"] | undefined;
/** The file descriptor of the controlling terminal; negative without one. */
let tty = -1;

function isAttached(): boolean {
  return Deno.stdin.isTerminal() && Deno.stderr.isTerminal();
}

/** Call it before permissions are revoked. Without it, only the standard streams are used. */
export function prepareTerminal(): void {
  if (isAttached()) return;
  try {
    libc = openCLibrary(SYMBOLS).symbols;
  } catch (error) {
    if (codeOf(error) === "unsupported") return;
    throw error;
  }
  if (Deno.env.get("BATUTA_TERMINAL_PROMPT") === "0") return;
  const startup = openCLibrary(STARTUP_SYMBOLS);
  // A script starts its background jobs in its own process group, but with SIGINT ignored.
  const action = new BigUint64Array(32);
  startup.symbols.sigaction(SIGINT, null, action);
  if (action[0] !== SIG_IGN) {
    tty = startup.symbols.open(new TextEncoder().encode("/dev/tty\0"), O_RDWR_CLOEXEC);
  }
  startup.close();
}

/** The terminal to ask on; `undefined` without one, and in a redirected background job. */
export function findTerminal(): Terminal | undefined {
  if (isAttached()) {
    return {
      writeSync: (bytes) => Deno.stderr.writeSync(bytes),
      readSync: (bytes) => Deno.stdin.readSync(bytes),
    };
  }
  if (libc === undefined || tty < 0 || libc.tcgetpgrp(tty) !== libc.getpgrp()) return undefined;
  const { read, write } = libc;
  return {
    writeSync: (bytes) => Number(write(tty, bytes, BigInt(bytes.length))),
    readSync: (bytes) => Math.max(0, Number(read(tty, bytes, BigInt(bytes.length)))),
  };
}

/**
 * The start of redirected standard input; empty if none arrives soon. The input is not consumed,
 * because it may belong to a loop around the command.
 */
export function peekInput(): string {
  if (libc === undefined || Deno.stdin.isTerminal()) return "";
  if (libc.poll(new Int32Array([STDIN, POLLIN]), 1n, INPUT_WAIT_MS) <= 0) return "";
  const bytes = new Uint8Array(64);
  const size = BigInt(bytes.length);
  // Each call fails unless the input is of its kind: a file, a socket, a pipe.
  let length = libc.pread(STDIN, bytes, size, libc.lseek(STDIN, 0n, SEEK_CUR));
  if (length < 0) length = libc.recv(STDIN, bytes, size, MSG_PEEK);
  const ends = new Int32Array(2);
  if (length < 0 && libc.pipe(ends) === 0) {
    const [output = -1, input = -1] = ends;
    length = libc.tee(STDIN, input, size, 0);
    if (length > 0) length = libc.read(output, bytes, size);
    for (const end of ends) libc.close(end);
  }
  return new TextDecoder().decode(bytes.subarray(0, Math.max(0, Number(length))));
}
