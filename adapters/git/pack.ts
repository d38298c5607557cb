// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Unpacks a git pack file in memory. Each object's size is checked against the limit before the
 * object is inflated or built from a delta, so a small pack cannot expand without bound.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { promisify } from "node:util";
import { inflate, inflateSync } from "node:zlib";
import { CodedError } from "../../lib/base/errors.ts";
import type { Slicer } from "../../lib/base/slicer.ts";
import { type GitLimits, malformed, tooLarge } from "./limits.ts";
import type { ObjectFormat } from "./upload_pack.ts";

/** A commit, tree, blob or tag. */
export interface GitObject {
  readonly type: string;
  readonly data: Buffer;
}

export interface UnpackOptions {
  readonly format: ObjectFormat;
  readonly limits: GitLimits;
  readonly slicer: Slicer;
  readonly signal: AbortSignal;
}

/** The length of an object ID in bytes. */
export const ID_BYTES: Readonly<Record<ObjectFormat, number>> = { sha1: 20, sha256: 32 };

const TYPES = [undefined, "commit", "tree", "blob", "tag"];
const OFFSET_DELTA = 6;
const REF_DELTA = 7;

/** The bytes that are inflated or hashed without yielding to the event loop. */
const STEP_BYTES = 256 * 1024;

class Cursor {
  at = 0;

  constructor(readonly data: Buffer) {}

  take(length: number): Buffer {
    if (this.at + length > this.data.length) throw malformed("the pack file is truncated");
    return this.data.subarray(this.at, this.at += length);
  }

  byte(): number {
    const value = this.data[this.at++];
    if (value === undefined) throw malformed("the pack file is truncated");
    return value;
  }

  /** A size in groups of seven bits, the lowest first. */
  size(): number {
    for (let value = 0, factor = 1; factor < 2 ** 49; factor *= 128) {
      const byte = this.byte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
    throw malformed("a size is too long");
  }

  /** The distance back to a delta's base, in groups of seven bits, the highest first. */
  distance(): number {
    for (let value = 0; value <= this.data.length; value = (value + 1) * 128) {
      const byte = this.byte();
      value += byte & 0x7f;
      if (byte < 0x80) return value;
    }
    throw malformed("a delta's base is outside the pack file");
  }

  /** A little-endian number of which only the bytes selected by `mask` are stored. */
  sparse(mask: number): number {
    let value = 0;
    for (let factor = 1; mask > 0; mask >>= 1, factor *= 256) {
      if (mask & 1) value += this.byte() * factor;
    }
    return value;
  }
}

/** Returns the objects by ID. IDs are computed from the content, which verifies it. */
export async function unpack(
  pack: Buffer,
  options: UnpackOptions,
): Promise<Map<string, GitObject>> {
  const { format, limits, slicer, signal } = options;
  const cursor = new Cursor(pack);
  if (cursor.take(8).toString("latin1") !== "PACK\0\0\0\x02") throw malformed("not a pack file");
  const count = cursor.take(4).readUInt32BE();
  if (count > limits.objects) {
    throw new CodedError(
      "resourceExhausted",
      `the commit has ${count} files and directories, more than the limit of ${limits.objects}`,
    );
  }
  let total = 0;
  const reserve = (size: number): number => {
    total += size;
    if (total <= limits.unpackedBytes) return size;
    throw tooLarge("the unpacked commit", limits.unpackedBytes);
  };
  const byId = new Map<string, GitObject>();
  const byOffset = new Map<number, GitObject>();
  for (let index = 0; index < count; index++) {
    signal.throwIfAborted();
    const offset = cursor.at;
    const first = cursor.byte();
    const kind = first >> 4 & 7;
    const size = reserve((first & 15) + (first < 0x80 ? 0 : 16 * cursor.size()));
    const base = kind === OFFSET_DELTA
      ? byOffset.get(offset - cursor.distance())
      : kind === REF_DELTA
      ? byId.get(cursor.take(ID_BYTES[format]).toString("hex"))
      : undefined;
    const type = base?.type ?? TYPES[kind];
    if (type === undefined) throw malformed("an object has an unknown type or a missing base");
    const stored = await inflateAt(cursor, size);
    const data = base ? await applyDelta(base.data, stored, reserve, slicer) : stored;
    const object = { type, data };
    byOffset.set(offset, object);
    byId.set(await idOf(object, options), object);
  }
  return byId;
}

/** The result of zlib's option `info`, which its type declarations omit. */
interface Inflated {
  readonly buffer: Buffer;
  readonly engine: { readonly bytesWritten: number };
}

async function inflateAt(cursor: Cursor, size: number): Promise<Buffer> {
  const input = cursor.data.subarray(cursor.at);
  const chunkSize = Math.min(size + 64, STEP_BYTES);
  const options = { info: true, maxOutputLength: size + 1, chunkSize };
  let result: unknown;
  try {
    result = size > STEP_BYTES
      ? await promisify(inflate)(input, options)
      : inflateSync(input, options);
  } catch {
    throw malformed("an object cannot be decompressed to its declared size");
  }
  const { buffer, engine } = result as Inflated;
  if (buffer.length !== size) throw malformed("an object does not have its declared size");
  cursor.at += engine.bytesWritten;
  return buffer;
}

async function applyDelta(
  base: Buffer,
  delta: Buffer,
  reserve: (size: number) => number,
  slicer: Slicer,
): Promise<Buffer> {
  const cursor = new Cursor(delta);
  if (cursor.size() !== base.length) throw malformed("a delta does not fit its base");
  const result = Buffer.alloc(reserve(cursor.size()));
  let size = 0;
  for (let step = 0; cursor.at < delta.length; step++) {
    const pause = slicer.step(step);
    if (pause !== undefined) await pause;
    const code = cursor.byte();
    const isCopy = code >= 0x80;
    const start = isCopy ? cursor.sparse(code & 15) : 0;
    const length = isCopy ? cursor.sparse(code >> 4 & 7) || 0x10000 : code;
    const part = isCopy ? base.subarray(start, start + length) : cursor.take(length);
    if (length === 0 || part.copy(result, size) !== length) throw malformed("a delta is invalid");
    size += length;
  }
  if (size !== result.length) throw malformed("a delta does not have its declared size");
  return result;
}

async function idOf({ type, data }: GitObject, { format, slicer }: UnpackOptions): Promise<string> {
  const hash = createHash(format).update(`${type} ${data.length}\0`);
  for (let at = 0; at <= data.length; at += STEP_BYTES) {
    await slicer.pause();
    hash.update(data.subarray(at, at + STEP_BYTES));
  }
  return hash.digest("hex");
}
