// SPDX-License-Identifier: AGPL-3.0-or-later

/** Copies bytes between two streams in both directions. @module */

import type { ByteStream } from "./stream.ts";
import { writeAll } from "./write_all.ts";

const CHUNK_BYTES = 32 * 1024;

/** Joins two streams until both directions have ended, either breaks, or the signal aborts. */
export async function pipeBoth(a: ByteStream, b: ByteStream, signal: AbortSignal): Promise<void> {
  const close = (): void => {
    a.close();
    b.close();
  };
  signal.addEventListener("abort", close, { once: true });
  try {
    if (!signal.aborted) await Promise.all([pipe(a, b), pipe(b, a)]);
  } catch {
    // An error on one side closes the other side, as a TCP reset would.
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

async function pipe(from: ByteStream, to: ByteStream): Promise<void> {
  const buffer = new Uint8Array(CHUNK_BYTES);
  while (true) {
    const count = await from.read(buffer);
    if (count === null) return await to.closeWrite();
    await writeAll(to, buffer.subarray(0, count));
  }
}
