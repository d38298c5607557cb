// SPDX-License-Identifier: AGPL-3.0-or-later

/** Verifies an etcd snapshot, which is the database file followed by its SHA-256. @module */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import type { Chunks } from "./chunks.ts";

const HASH_BYTES = 32;

/**
 * The first page of a bbolt file: the magic number, and the offsets of the magic number, page size
 * and page count.
 */
const BOLT = { mark: 0xed0cdaed, markAt: 16, pageSizeAt: 24, pagesAt: 56, headBytes: 64 };

/**
 * Passes a snapshot through, and throws `dataLoss` at the end if it is incomplete or corrupt. It
 * keeps no chunk, so they may be borrowed.
 */
export async function* checkedSnapshot(chunks: Chunks): Chunks {
  const hash = createHash("sha256");
  let head = Buffer.alloc(0);
  let tail: Uint8Array = head;
  let size = 0;
  for await (const chunk of chunks) {
    if (size < BOLT.headBytes) head = Buffer.concat([head, chunk.subarray(0, BOLT.headBytes)]);
    size += chunk.length;
    if (chunk.length >= HASH_BYTES) hash.update(tail);
    const open = chunk.length >= HASH_BYTES ? chunk : Buffer.concat([tail, chunk]);
    hash.update(open.subarray(0, -HASH_BYTES));
    tail = new Uint8Array(open.subarray(-HASH_BYTES));
    yield chunk;
  }
  const broken = (why: string) =>
    new CodedError("dataLoss", `The etcd snapshot of ${size} bytes ${why}`);
  if (size < 512 || size % 512 !== HASH_BYTES) throw broken("is truncated");
  if (!hash.digest().equals(tail)) throw broken("does not match its checksum");
  if (head.readUInt32LE(BOLT.markAt) !== BOLT.mark) throw broken("is not an etcd database");
  const pages = Number(head.readBigUInt64LE(BOLT.pagesAt));
  if (pages * head.readUInt32LE(BOLT.pageSizeAt) > size) {
    throw broken("is missing database pages");
  }
}
