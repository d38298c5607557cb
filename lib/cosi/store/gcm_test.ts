// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { createCodec } from "./codec.ts";
import { openNativeGcm } from "./gcm.ts";

const native = openNativeGcm();
const options = { ignore: native === undefined };
const bytes = (length: number) => new Uint8Array(randomBytes(length));

Deno.test("libsodium and the runtime read each other's records", options, () => {
  const [old, current] = [bytes(32), bytes(32)];
  for (const [writer, reader] of [[native, undefined], [undefined, native]]) {
    const [from, to] = [
      createCodec({ current: old }, writer),
      createCodec({ current, previous: [old] }, reader),
    ];
    const wires = [...Array(300).keys(), 2047, 2049, 70_000].map((size) =>
      bytes(size).fill(10, 0, 1)
    );
    deepStrictEqual(wires.map((wire) => to.open(from.seal(wire))), wires);
  }
});

Deno.test("libsodium refuses a record with any changed byte", options, () => {
  const codec = createCodec({ current: bytes(32) }, native);
  const record = codec.seal(bytes(150).fill(10, 0, 1));
  for (const [at, byte] of record.entries().drop(1)) {
    throws(() => codec.open(record.with(at, byte ^ 1)), /does not decrypt it/);
  }
});

Deno.test("libsodium gets no buffer of a wrong size", options, () => {
  ok(native);
  throws(() => native.decrypt(bytes(16), bytes(12), bytes(40)), RangeError);
  throws(() => native.decrypt(bytes(32), bytes(8), bytes(40)), RangeError);
  throws(() => native.decrypt(bytes(32), bytes(12), bytes(15)), RangeError);
  throws(() => native.encrypt(bytes(32), bytes(12), bytes(40), bytes(55)), RangeError);
});

Deno.test("openNativeGcm() needs the FFI permission", { permissions: { ffi: false } }, () => {
  strictEqual(openNativeGcm(), undefined);
});
