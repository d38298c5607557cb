// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Readable } from "node:stream";
import { deflateSync } from "node:zlib";
import { CodedError } from "../../lib/base/errors.ts";
import { Slicer } from "../../lib/base/slicer.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { Checkout } from "./checkout.ts";
import { GIT_LIMITS } from "./limits.ts";
import { unpack } from "./pack.ts";
import { PacketReader, receivePack, resolveRef } from "./upload_pack.ts";

const slicer = new Slicer({ sliceMs: Infinity });
const limits = { ...GIT_LIMITS, unpackedBytes: 1 << 20 };
const options = { format: "sha1", limits, slicer, signal: new AbortController().signal } as const;

/** The ID that git gives the blob "hello\n". */
const HELLO = "ce013625030ba8dba906f756967f9e9ca394464a";

/** An object of fewer than 16 bytes, whose header is one byte. */
function entry(kind: number, data: Buffer, base = Buffer.alloc(0), size = data.length): Buffer {
  return Buffer.concat([Buffer.of(kind << 4 | size), base, deflateSync(data)]);
}

/** A pack with the blob "hello\n" and a delta of it. */
function packWith(delta: Buffer, size = delta.length): Buffer {
  return Buffer.concat([
    Buffer.from("PACK\0\0\0\x02\0\0\0\x02"),
    entry(3, Buffer.from("hello\n")),
    entry(7, delta, Buffer.from(HELLO, "hex"), size),
  ]);
}

/** Copies "ell" and appends "!". */
const DELTA = Buffer.of(6, 4, 0x91, 1, 3, 1, 0x21);

Deno.test("unpack applies deltas, and refuses a size before it allocates the memory", async () => {
  const objects = await unpack(packWith(DELTA), options);
  deepStrictEqual([...objects.values()].map(({ data }) => String(data)), ["hello\n", "ell!"]);
  const huge = Buffer.of(6, 0xff, 0xff, 0xff, 0xff, 0x7f, 0x90, 6);
  await rejects(unpack(packWith(huge), options), { code: "resourceExhausted" });
  await rejects(unpack(packWith(Buffer.alloc(1 << 22), 7), options), { code: "dataLoss" });
});

Deno.test("damaged packs, deltas, trees and packets cause only coded errors", async () => {
  const random = seededRandom(SEED);
  const below = (limit: number): number => Math.floor(random() * limit);
  const damage = (data: Buffer): Buffer => {
    const copy = Buffer.from(random() < 0.2 ? data.subarray(0, below(data.length)) : data);
    for (let count = below(3); count >= 0; count--) copy[below(copy.length)] = below(256);
    return copy;
  };
  const readerOf = (text: string): PacketReader =>
    new PacketReader(Readable.from([damage(Buffer.from(text))]).iterator(), limits, slicer);
  const tree = Buffer.concat([Buffer.from("100644 a\0"), Buffer.from(HELLO, "hex")]);
  const attempts = [
    () => unpack(damage(packWith(DELTA)), options),
    () => unpack(packWith(damage(DELTA)), options),
    () => resolveRef(readerOf(`003a${HELLO} HEAD\0shallow\n0000`), ""),
    () => receivePack(readerOf("00000008NAK\n0009\x01PACK0000")),
    () => {
      const commit = { type: "commit", data: Buffer.from(`tree ${HELLO}\n`) };
      const objects = new Map([["c", commit], [HELLO, { type: "tree", data: damage(tree) }]]);
      const checkout = new Checkout("c", objects, { ...limits, listedEntries: 20 });
      return checkout.list("").map((path) => checkout.read(path));
    },
  ];
  for (let round = 0; round < 150; round++) {
    for (const attempt of attempts) {
      try {
        await attempt();
      } catch (error) {
        ok(error instanceof CodedError, `seed ${SEED}: ${error}`);
      }
    }
  }
});
