// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives memory back to the system: what the C library keeps after it was freed, some 30 MB from reading
 * the program and what a rush of machines leaves, and once the pages of files that a start has
 * read, of which a running server needs few.
 *
 * @module
 */

import { setInterval } from "node:timers";
import { openCLibrary } from "../base/c_library.ts";
import { codeOf } from "../base/errors.ts";
import { readOwnProcess } from "./own_process.ts";

const EVERY_MS = 20_000;

/** A process that takes less than this part of a core has started, and has time to read pages again. */
const IDLE_SHARE = 0.15;

/** Linux drops such pages unless another process uses them, and reads them again when needed. */
const MADV_PAGEOUT = 21;

/** The size up to which glibc keeps freed pieces apart, to merge all of them later. */
const M_MXFAST = 1;

const SYMBOLS = {
  mallopt: { parameters: ["i32", "i32"], result: "i32" },
  malloc_trim: { parameters: ["usize"], result: "i32", nonblocking: true },
  madvise: { parameters: ["usize", "usize", "i32"], result: "i32", nonblocking: true },
  /** The processor time of the process in µs. */
  clock: { parameters: [], result: "i64" },
} as const satisfies Deno.ForeignLibraryInterface;

/** A range of addresses. */
export interface Mapping {
  readonly start: bigint;
  readonly bytes: bigint;
}

/** What the text of `/proc/self/maps` shows of files that cannot be written to. */
export function readOnlyMappings(maps: string): Mapping[] {
  const lines = maps.matchAll(/^([\da-f]+)-([\da-f]+) r-[-x]. \S+ \S+ \d+ +\/.*$/gm);
  return lines.map(([, from, to]) => {
    const start = BigInt(`0x${from}`);
    return { start, bytes: BigInt(`0x${to}`) - start };
  }).toArray();
}

/** Begins with it, while libraries may still be opened; without glibc or the permission it does not. */
export function keepFreeingMemory(): void {
  try {
    const { symbols } = openCLibrary(SYMBOLS);
    // A collection frees thousands of pieces; to merge them later reads each from the memory again.
    symbols.mallopt(M_MXFAST, 0);
    const code = readOnlyMappings(new TextDecoder().decode(readOwnProcess("maps")));
    let usedMs = 0;
    setInterval(() => {
      void symbols.malloc_trim(0n);
      const beforeMs = usedMs;
      usedMs = Number(symbols.clock()) / 1000;
      if (usedMs - beforeMs > IDLE_SHARE * EVERY_MS) return;
      for (const { start, bytes } of code.splice(0)) {
        void symbols.madvise(start, bytes, MADV_PAGEOUT);
      }
    }, EVERY_MS).unref();
  } catch (error) {
    if (codeOf(error) !== "unsupported") throw error;
  }
}
