// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads files in `/proc/self` through libc, because Deno allows that only with all permissions.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { openCLibrary } from "../lib/base/c_library.ts";

const SYMBOLS = {
  open: { parameters: ["buffer", "i32"], result: "i32" },
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  close: { parameters: ["i32"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

const PIECE_BYTES = 64 * 1024;

/**
 * Reads a file in `/proc/self`. Returns `undefined` if the file cannot be opened or read.
 *
 * @throws CodedError `unsupported` if the C library cannot be called.
 */
export function readOwnProcess(what: "cmdline" | "environ"): Uint8Array | undefined {
  const library = openCLibrary(SYMBOLS);
  using cleanup = new DisposableStack();
  cleanup.defer(() => library.close());
  const { open, read, close } = library.symbols;
  const file = open(new TextEncoder().encode(`/proc/self/${what}\0`), 0);
  if (file < 0) return undefined;
  cleanup.defer(() => close(file));
  const pieces: Uint8Array[] = [];
  let count: number;
  do {
    const piece = new Uint8Array(PIECE_BYTES);
    count = Number(read(file, piece, BigInt(PIECE_BYTES)));
    if (count > 0) pieces.push(piece.subarray(0, count));
  } while (count > 0);
  return count < 0 ? undefined : Buffer.concat(pieces);
}
