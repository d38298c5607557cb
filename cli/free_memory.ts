// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives memory back to the system that the C library keeps after it was freed: some 30 MB from reading
 * the program, and what a rush of machines leaves.
 *
 * @module
 */

import { setInterval } from "node:timers";
import { openCLibrary } from "../base/c_library.ts";
import { codeOf } from "../base/errors.ts";

const EVERY_MS = 20_000;

/** Begins with it, while libraries may still be opened; without glibc or the permission it does not. */
export function keepFreeingMemory(): void {
  try {
    const { symbols } = openCLibrary({
      malloc_trim: { parameters: ["usize"], result: "i32", nonblocking: true },
    });
    setInterval(() => void symbols.malloc_trim(0n), EVERY_MS).unref();
  } catch (error) {
    if (codeOf(error) !== "unsupported") throw error;
  }
}
