// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the program again in its own process, with more in its environment.
 *
 * What the runtime reads from its environment when it starts cannot be set later. Process number,
 * arguments and open standard streams stay as they are.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { openCLibrary } from "../base/c_library.ts";
import { codeOf } from "../base/errors.ts";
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
 * Texts as C takes a list of them: their addresses, a null, and in the same memory, so that it lives
 * as long, the texts themselves.
 */
function listOf(texts: Uint8Array): Uint8Array<ArrayBuffer> {
  const starts = [0, ...[...texts.entries()].flatMap(([at, byte]) => byte === 0 ? [at + 1] : [])];
  // The last zero begins no text.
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
 * Starts the program again if one of these variables is not set, with all that are missing. Goes on
 * as if nothing had been asked where that is impossible: without the permission to call the C library,
 * or on another system than Linux. What is set is left as it is.
 */
export function restartWith(variables: Readonly<Record<string, string>>): void {
  const missing = Object.entries(variables).filter(([name]) => Deno.env.get(name) === undefined);
  if (missing.length === 0) return;
  const library = openLibrary();
  if (library === undefined) return;
  const args = readOwnProcess("cmdline");
  // As it was at the start; the runtime changes its own copy.
  const environment = readOwnProcess("environ");
  if (args === undefined || environment === undefined) return;
  const encoder = new TextEncoder();
  const added = encoder.encode(missing.map((pair) => `${pair.join("=")}\0`).join(""));
  const path = encoder.encode(`${Deno.execPath()}\0`);
  library.execve(path, listOf(args), listOf(Buffer.concat([environment, added])));
}
