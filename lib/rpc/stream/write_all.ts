// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes a whole buffer to a byte stream, continuing after partial writes. @module */

import type { ByteStream } from "./stream.ts";

/** Writes all of `data`. */
export async function writeAll(stream: Pick<ByteStream, "write">, data: Uint8Array): Promise<void> {
  for (let at = 0; at < data.length;) at += await stream.write(data.subarray(at));
}
