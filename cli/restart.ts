// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Re-executes the program (`execve`) with additional environment variables that the Deno runtime
 * reads only at process start. The PID, arguments and standard streams do not change.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { openCLibrary } from "../lib/base/c_library.ts";
import { codeOf } from "../lib/base/errors.ts";
import { readOwnProcess } from "./own_process.ts";

const SYMBOLS = {
  execve: { parameters: ["buffer", "buffer", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

type Library = Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];

const ADDRESS_BYTES = 8;

function openLibrary(): Library | undefined {
  try {
    return openCLibrary(SYMBOLS).symbols;
  } catch (error) {
    if (codeOf(error) === "unsupported") return undefined;
    throw error;
  }
}

/**
 * Builds a C `char *[]` from NUL-terminated strings: the pointers, a null pointer, and then the
 * strings in the same buffer, so that they live as long as the pointers.
 */
function listOf(texts: Uint8Array): Uint8Array<ArrayBuffer> {
  const starts = [0, ...[...texts.entries()].flatMap(([at, byte]) => byte === 0 ? [at + 1] : [])];
  // No string starts after the final NUL.
  starts.pop();
  const textsAt = (starts.length + 1) * ADDRESS_BYTES;
  const list = new Uint8Array(textsAt + texts.length);
  list.set(texts, textsAt);
  const base = Deno.UnsafePointer.value(Deno.UnsafePointer.of(list)) + BigInt(textsAt);
  const view = new DataView(list.buffer);
  for (const [index, start] of starts.entries()) {
    view.setBigUint64(index * ADDRESS_BYTES, base + BigInt(start), true);
  }
  return list;
}

/**
 * Re-executes the program if any of these variables is unset; variables that are set keep their
 * values. Does nothing without the FFI permission or outside Linux.
 */
export function restartWith(variables: Readonly<Record<string, string>>): void {
  const missing = Object.entries(variables).filter(([name]) => Deno.env.get(name) === undefined);
  if (missing.length === 0) return;
  const library = openLibrary();
  if (library === undefined) return;
  const args = readOwnProcess("cmdline");
  // Use the environment from process start, because the runtime changes its own copy.
  const environment = readOwnProcess("environ");
  if (args === undefined || environment === undefined) return;
  const encoder = new TextEncoder();
  const added = encoder.encode(missing.map((pair) => `${pair.join("=")}\0`).join(""));
  const path = encoder.encode(`${Deno.execPath()}\0`);
  library.execve(path, listOf(args), listOf(Buffer.concat([environment, added])));
}
