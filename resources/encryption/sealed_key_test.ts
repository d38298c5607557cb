// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import {
  deriveClusterKey,
  formatRecoveryKey,
  parseRecoveryKeys,
  readHeader,
  seal,
  unseal,
} from "./sealed_key.ts";

const MACHINE = "1d4f0c6e-0000-4000-8000-00000000000a";
const KEY = deriveClusterKey(new Uint8Array(32).fill(1), "7b1e0c6e-0000-4000-8000-000000000001");
const DISK_KEY = new Uint8Array(32).fill(7);

Deno.test("a stored sealed key still opens: disks keep this format", () => {
  const stored = Uint8Array.fromBase64(
    "AXseDG4AAEAAgAAAAAAAAAEdTwxuAABAAIAAAAAAAAAKAgICAgICAgICAgICFW/e" +
      "2o6aM1VfekEPyi1kISKBuLXrJ1FsblExSO6YmjTqv71t+HXmq4iI+bIPAeIm",
  );
  deepStrictEqual(readHeader(stored), { keyId: KEY.id, machineId: MACHINE });
  deepStrictEqual(unseal([KEY], stored), DISK_KEY);
});

Deno.test("unseal() rejects every modified or shortened sealed key", () => {
  const random = seededRandom(SEED);
  const sealed = new Uint8Array(seal(KEY, MACHINE, DISK_KEY));
  deepStrictEqual(unseal([{ ...KEY, secret: new Uint8Array(32) }, KEY], sealed), DISK_KEY);
  for (let at = 0; at < sealed.length; at++) {
    const flipped = sealed.with(at, (sealed[at] ?? 0) ^ 1 << Math.floor(random() * 8));
    strictEqual(unseal([KEY], flipped), undefined, `seed ${SEED}, byte ${at}`);
    strictEqual(unseal([KEY], sealed.subarray(0, at)), undefined);
  }
});

Deno.test("parseRecoveryKeys() reads a retyped key, and reports a mistake without the key", () => {
  const line = formatRecoveryKey(KEY);
  const retyped = `\uFEFF# one\r\n\r\n ${line.toUpperCase().replaceAll(":", ": ")} # copy\r\n`;
  deepStrictEqual(parseRecoveryKeys(retyped + line, "keys"), [KEY, KEY]);
  throws(() => parseRecoveryKeys("# nothing\n", "keys"), /contains no key/);
  for (let at = 0; at < line.length; at++) {
    const mistyped = line.slice(0, at) + (line[at] === "0" ? "1" : "0") + line.slice(at + 1);
    throws(() => parseRecoveryKeys(`\n${mistyped}`, "keys"), (error) => {
      ok(error instanceof Error && !/[0-9a-f]{16}/.test(error.message));
      return /line 2/.test(error.message);
    });
  }
});
