// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares and collects bytes. @module */

import { CodedError, type ErrorCode } from "./errors.ts";

/** Whether two byte strings are the same. Not constant-time, so do not use it for secrets. */
export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Collects a stream in memory. Throws an error with `code` if it is longer than the limit. */
export async function readAtMost(
  chunks: AsyncIterable<Uint8Array> | null,
  maxBytes: number,
  subject: string,
  code: ErrorCode = "invalidArgument",
): Promise<Uint8Array<ArrayBuffer>> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunks ?? []) {
    size += chunk.length;
    if (size > maxBytes) throw new CodedError(code, `${subject} is larger than ${maxBytes} bytes`);
    parts.push(chunk);
  }
  return await new Blob(parts as BlobPart[]).bytes();
}
