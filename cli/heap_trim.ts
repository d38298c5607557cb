// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Periodically returns freed native memory to the operating system.
 *
 * glibc keeps freed memory for reuse: about 30 MB after start-up, and more after many machines
 * connect at once.
 *
 * @module
 */

import { setInterval } from "node:timers";
import { openCLibrary } from "../lib/base/c_library.ts";
import { codeOf } from "../lib/base/errors.ts";

const TRIM_INTERVAL_MS = 20_000;

const SYMBOLS = {
  malloc_trim: { parameters: ["usize"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/** Call this before the FFI permission is revoked. Does nothing without glibc or the permission. */
export function startHeapTrimming(): void {
  try {
    const { symbols } = openCLibrary(SYMBOLS);
    void symbols.malloc_trim(0n);
    setInterval(() => void symbols.malloc_trim(0n), TRIM_INTERVAL_MS).unref();
  } catch (error) {
    if (codeOf(error) !== "unsupported") throw error;
  }
}
