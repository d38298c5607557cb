// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compression of gRPC messages. The decompressed size is limited, and large messages do not block
 * the event loop.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { constants, createGunzip, gunzipSync, gzipSync } from "node:zlib";
import { CodedError } from "../../base/errors.ts";
import { yieldIfBusy } from "../stream/fair_scheduling.ts";

/** The value of the `grpc-accept-encoding` header. */
export const ACCEPTED_ENCODINGS = "identity,gzip";

/** The maximum compression ratio of gzip. */
export const MAX_GROWTH = 1032;

// Normal messages stay below these limits. This size decompresses in about a millisecond.
const USUAL_GROWTH = 32;
const USUAL_BYTES = 512 * 1024;

const PIECE_BYTES = 256 * 1024;

/**
 * Decompresses a message that was sent with `encoding`. Throws a `CodedError` when it cannot be, or
 * when it would be larger than `maxBytes`.
 */
export function decompress(
  bytes: Uint8Array,
  encoding: string | undefined,
  maxBytes: number,
): Uint8Array {
  if (encoding !== "gzip") {
    throw new CodedError(
      "internal",
      "Cannot read a message: it is compressed without an encoding that is supported (the grpc-encoding header must be gzip)",
    );
  }
  try {
    const plain = gunzipSync(bytes, { maxOutputLength: maxBytes });
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.byteLength);
  } catch (cause) {
    if (cause instanceof RangeError) throw tooLarge(maxBytes);
    throw notGzip(cause);
  }
}

/** The decompressed size that the trailer of gzip data states. Decompression verifies it. */
export function statedSize(bytes: Uint8Array): number {
  const at = bytes.length - 4;
  const byte = (index: number): number => bytes[at + index] ?? 0;
  return byte(0) + (byte(1) << 8) + (byte(2) << 16) + byte(3) * 0x100_0000;
}

/**
 * Decompresses several gzip messages into one buffer, in one call: for a small message, a call of
 * zlib costs far more than the decompression. The caller limits the sum of their stated sizes.
 * Returns `undefined` unless each is one valid gzip member.
 */
export function tryDecompressAll(messages: readonly Uint8Array[]): Uint8Array[] | undefined {
  const sizes = messages.map(statedSize);
  const total = sizes.reduce((sum, size) => sum + size, 0);
  let plain: Uint8Array;
  try {
    // With a spare byte, zlib sees the end of the data without allocating a second chunk.
    const chunkSize = Math.max(total + 1, constants.Z_DEFAULT_CHUNK);
    plain = gunzipSync(Buffer.concat(messages), { chunkSize, maxOutputLength: total });
  } catch {
    return undefined;
  }
  if (plain.length !== total) return undefined;
  let end = plain.byteOffset;
  return sizes.map((size) => new Uint8Array(plain.buffer, (end += size) - size, size));
}

/**
 * Decompresses gzip data synchronously. Returns `undefined` if the data expands so much that
 * decompressing it would block the event loop.
 */
export function tryDecompressSync(bytes: Uint8Array): Uint8Array | undefined {
  try {
    const maxOutputLength = Math.max(USUAL_BYTES, bytes.length * USUAL_GROWTH);
    const plain = gunzipSync(bytes, { maxOutputLength });
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.byteLength);
  } catch (cause) {
    if (cause instanceof RangeError) return undefined;
    throw notGzip(cause);
  }
}

/** Decompresses gzip data in chunks, yielding to the event loop. Throws a `CodedError`. */
export async function decompressInChunks(bytes: Uint8Array, maxBytes: number): Promise<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: PIECE_BYTES });
  const pieces: Uint8Array[] = [];
  let length = 0;
  gunzip.end(bytes);
  try {
    for await (const piece of gunzip) {
      length += piece.length;
      if (length > maxBytes) throw tooLarge(maxBytes);
      pieces.push(piece);
      const turn = yieldIfBusy();
      if (turn !== undefined) await turn;
    }
  } catch (cause) {
    throw cause instanceof CodedError ? cause : notGzip(cause);
  } finally {
    gunzip.destroy();
  }
  const plain = Buffer.concat(pieces, length);
  return new Uint8Array(plain.buffer, plain.byteOffset, plain.byteLength);
}

/** Compresses a message with gzip. */
export function compress(bytes: Uint8Array): Uint8Array {
  const packed = gzipSync(bytes);
  return new Uint8Array(packed.buffer, packed.byteOffset, packed.byteLength);
}

function tooLarge(maxBytes: number): CodedError {
  return new CodedError(
    "resourceExhausted",
    `A message is larger than ${maxBytes} bytes after decompression, which is the gRPC message size limit`,
  );
}

function notGzip(cause: unknown): CodedError {
  return new CodedError(
    "internal",
    "Cannot read a message: it is not valid gzip, although the gRPC message is marked as compressed",
    { cause },
  );
}
