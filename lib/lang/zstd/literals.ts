// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decodes the literals section of a Zstandard block (RFC 8878, section 3.1.1.3.1). @module */

import { corrupt } from "./bits.ts";
import { decodeHuffman, type HuffmanTable, readHuffman } from "./entropy.ts";

/** The maximum size of a block, both compressed and decompressed. */
export const MAX_BLOCK_BYTES = 128 * 1024;

/** The Huffman table of the previous block, which the next block may reuse. */
export interface TreeState {
  huffman: HuffmanTable | undefined;
}

/** Decodes the literals of a block, and returns them with the size of their section in bytes. */
export function readLiterals(
  bytes: Uint8Array,
  state: TreeState,
): { readonly literals: Uint8Array; readonly size: number } {
  const first = bytes[0];
  if (first === undefined) throw corrupt("a block is truncated");
  const type = first & 3;
  const format = (first >> 2) & 3;
  if (type < 2) {
    const headBytes = [1, 2, 1, 3][format] ?? 1;
    const head = bytes.subarray(0, headBytes).reduceRight((value, byte) => value * 256 + byte, 0);
    const count = head >> (headBytes === 1 ? 3 : 4);
    const size = headBytes + (type === 0 ? count : 1);
    if (size > bytes.length || count > MAX_BLOCK_BYTES) {
      throw corrupt("the literals of a block are truncated");
    }
    const literals = type === 0
      ? bytes.subarray(headBytes, size)
      : new Uint8Array(count).fill(bytes[headBytes] ?? 0);
    return { literals, size };
  }
  const headBytes = [3, 3, 4, 5][format] ?? 3;
  const width = [10, 10, 14, 18][format] ?? 10;
  // The header has up to 40 bits, so 32-bit shifts cannot be used.
  const head = bytes.subarray(0, headBytes).reduceRight((value, byte) => value * 256 + byte, 0);
  const count = Math.floor(head / 16) % 2 ** width;
  const packed = Math.floor(head / 2 ** (4 + width)) % 2 ** width;
  const size = headBytes + packed;
  if (size > bytes.length || count > MAX_BLOCK_BYTES) {
    throw corrupt("the literals of a block are truncated");
  }
  let body = bytes.subarray(headBytes, size);
  if (type === 2) {
    const read = readHuffman(body);
    state.huffman = read.table;
    body = body.subarray(read.size);
  }
  if (state.huffman === undefined) {
    throw corrupt("a block reuses a Huffman table that was never defined");
  }
  return { literals: decodeStreams(state.huffman, body, count, format === 0 ? 1 : 4), size };
}

function decodeStreams(
  table: HuffmanTable,
  bytes: Uint8Array,
  count: number,
  streams: 1 | 4,
): Uint8Array {
  const out = new Uint8Array(count);
  if (streams === 1) {
    decodeHuffman(table, bytes, out);
    return out;
  }
  if (bytes.length < 6) throw corrupt("the literals of a block are truncated");
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const share = Math.floor((count + 3) / 4);
  let from = 6;
  for (let index = 0; index < 4; index++) {
    const to = index === 3 ? bytes.length : from + view.getUint16(index * 2, true);
    const end = index === 3 ? count : share * (index + 1);
    if (to > bytes.length || share * 3 > count) {
      throw corrupt("the literals of a block are truncated");
    }
    decodeHuffman(table, bytes.subarray(from, to), out.subarray(share * index, end));
    from = to;
  }
  return out;
}
