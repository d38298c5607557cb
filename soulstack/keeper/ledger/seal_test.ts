// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, notStrictEqual, strictEqual, throws } from "node:assert/strict";
import { Seal } from "./seal.ts";

const SEAL = new Seal("first key");

Deno.test("a sealed value opens only in its own row, with its own key, and undamaged", () => {
  const sealed = SEAL.closeJson("run 1", { password: "secret" });
  deepStrictEqual(SEAL.openJson("run 1", sealed), { password: "secret" });
  throws(() => SEAL.open("run 2", sealed), { code: "dataLoss" });
  throws(() => new Seal("second key").open("run 1", sealed), { code: "dataLoss" });
  const bytes = Uint8Array.fromBase64(sealed);
  for (const [index, byte] of bytes.entries()) {
    throws(() => SEAL.open("run 1", bytes.with(index, byte ^ 1).toBase64()), { code: "dataLoss" });
    throws(() => SEAL.open("run 1", bytes.subarray(0, index).toBase64()), { code: "dataLoss" });
  }
});

Deno.test("equal values are sealed differently, and their digests depend on the key", () => {
  notStrictEqual(SEAL.close("run 1", "text"), SEAL.close("run 1", "text"));
  strictEqual(SEAL.digest("text"), SEAL.digest("text"));
  notStrictEqual(SEAL.digest("text"), SEAL.digest("other"));
  notStrictEqual(SEAL.digest("text"), new Seal("second key").digest("text"));
});
