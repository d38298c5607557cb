// SPDX-License-Identifier: AGPL-3.0-or-later

/** The controlling terminal on Linux and macOS, through the C library. @module */

import { fstatSync } from "node:fs";
import { openCLibrary } from "../lib/base/c_library.ts";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { cLibraryOf, HOST } from "./platform.ts";
import type { TerminalAccess } from "./terminal_access.ts";

const SYMBOLS = {
  getpgrp: { parameters: [], result: "i32" },
  tcgetpgrp: { parameters: ["i32"], result: "i32" },
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  readAsync: {
    name: "read",
    parameters: ["i32", "buffer", "usize"],
    result: "isize",
    nonblocking: true,
  },
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  pipe: { parameters: ["buffer"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  // Only Linux can look into a pipe.
  tee: { parameters: ["i32", "i32", "usize", "u32"], result: "isize", optional: true },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
  lseek: { parameters: ["i32", "i64", "i32"], result: "i64" },
  pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize" },
} as const;

const STARTUP_SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32" },
  sigaction: { parameters: ["i32", "pointer", "buffer"], result: "i32" },
} as const;

const [STDIN, SEEK_CUR, POLLIN, MSG_PEEK, SIGINT, SIG_IGN] = [0, 1, 1, 2, 2, 1n];

type Library = Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];

function bind<S extends Deno.ForeignLibraryInterface>(symbols: S): Deno.DynamicLibrary<S> {
  const { path } = cLibraryOf(HOST);
  return path === undefined ? openCLibrary(symbols) : Deno.dlopen(path, symbols);
}

/** The file descriptor of the controlling terminal; negative without one. */
function openTerminal(): number {
  const startup = bind(STARTUP_SYMBOLS);
  // A script starts its background jobs in its own process group, but with SIGINT ignored.
  const action = new BigUint64Array(32);
  startup.symbols.sigaction(SIGINT, null, action);
  const tty = action[0] === SIG_IGN
    ? -1
    : startup.symbols.open(new TextEncoder().encode("/dev/tty\0"), cLibraryOf(HOST).openFlags);
  startup.close();
  return tty;
}

/**
 * Copies the start of standard input without consuming it.
 *
 * @throws CodedError `cancelled` for a pipe with input on macOS, because the input may be an "n".
 */
export function peek(
  libc: Pick<Library, "poll" | "pread" | "lseek" | "recv" | "tee" | "pipe" | "read" | "close">,
  bytes: Uint8Array,
  waitMs: number,
  unreadBytes: () => number = () => fstatSync(STDIN).size,
): number {
  if (libc.poll(new Int32Array([STDIN, POLLIN]), 1n, waitMs) <= 0) return 0;
  const size = BigInt(bytes.length);
  // Each call fails unless the input is of its kind: a file, a socket, a pipe.
  let length = libc.pread(STDIN, bytes, size, libc.lseek(STDIN, 0n, SEEK_CUR));
  if (length < 0) length = libc.recv(STDIN, bytes, size, MSG_PEEK);
  if (length < 0 && !libc.tee && unreadBytes() > 0) {
    const message = "Canceled: standard input is a pipe, whose answer this system cannot read " +
      "without consuming it; add --yes to confirm";
    throw new CodedError("cancelled", message);
  }
  const ends = new Int32Array(2);
  if (length < 0 && libc.tee && libc.pipe(ends) === 0) {
    const [output = -1, input = -1] = ends;
    length = libc.tee(STDIN, input, size, 0);
    if (length > 0) length = libc.read(output, bytes, size);
    for (const end of ends) libc.close(end);
  }
  return Number(length);
}

/** Returns `undefined` on a host without a known C library. */
export function bindUnixTerminal(mayAsk: boolean): TerminalAccess | undefined {
  let libc: Library;
  try {
    libc = bind(SYMBOLS).symbols;
  } catch (error) {
    if (codeOf(error) === "unsupported") return undefined;
    throw error;
  }
  const tty = mayAsk ? openTerminal() : -1;
  return {
    findTerminal: () =>
      tty < 0 || libc.tcgetpgrp(tty) !== libc.getpgrp() ? undefined : {
        writeSync: (bytes) => Number(libc.write(tty, bytes, BigInt(bytes.length))),
        read: async (bytes) =>
          Math.max(0, Number(await libc.readAsync(tty, bytes, BigInt(bytes.length)))),
      },
    peek: (bytes, waitMs) => peek(libc, bytes, waitMs),
  };
}
