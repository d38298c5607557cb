// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { seededRandom } from "../base/testing_random.ts";
import { SEED } from "../base/testing_seed.ts";
import { addressesOf, parseAddressPool, placeInPool } from "./address_pool.ts";

function poolOf(text: string) {
  const pool = parseAddressPool(text);
  ok(typeof pool !== "string", String(pool));
  return pool;
}

Deno.test("a pool lists its ranges in order, however they are written", () => {
  for (
    const text of [
      "10.0.0.255-10.0.1.0/16,10.0.2.9/24",
      " 10.0.0.255/16 - 10.0.1.0/16 ;\r\n10.0.2.9/24, ",
    ]
  ) {
    const expected = ["10.0.0.255/16", "10.0.1.0/16", "10.0.2.9/24"];
    deepStrictEqual([...addressesOf(poolOf(text))], expected);
  }
  const huge = poolOf("2001:DB8:0::FFFF-2001:db8::ffff:ffff:ffff:ffff/64");
  deepStrictEqual([...addressesOf(huge).take(2)], ["2001:db8::ffff/64", "2001:db8::1:0/64"]);
  deepStrictEqual(
    ["2001:db8::1:0/64", "2001:db8::1/64", "2001:db8::1:0/128", "10.0.0.1/24"]
      .map((prefix) => placeInPool(huge, prefix)),
    ["range", "subnet", undefined, undefined],
  );
});

Deno.test("parseAddressPool() names what is wrong", () => {
  const cases = {
    "": /1 to 64/,
    "10.0.0.1-10.0.0.9": /prefix length/,
    "10.0.0.1-9/24": /prefix length/,
    "10.0.0.1/16-10.0.0.9/24": /prefix length/,
    "10.0.0.9-10.0.0.1/24": /ends before/,
    "10.0.0.9-10.0.1.1/24": /one subnet/,
    "10.0.0.16/28": /FIRST-LAST/,
    "10.0.0.9-10.0.0.255/24": /broadcast/,
    "10.0.0.9/24,2001:db8::1/64": /mixes/,
  };
  for (const [text, message] of Object.entries(cases)) {
    match(String(parseAddressPool(text)), message);
  }
});

Deno.test("a damaged pool is refused, or lists only its own addresses", () => {
  const random = seededRandom(SEED);
  const below = (bound: number) => Math.floor(random() * bound);
  for (let round = 0; round < 2_000; round++) {
    let text = round % 2 ? "10.0.0.2-10.0.0.90/24, 10.1.0.7/16" : "2001:db8::2-2001:db8::90/64";
    for (let edit = 0; edit <= below(3); edit++) {
      const at = below(text.length);
      text = text.slice(0, at) + "019f:./-, %"[below(11)] + text.slice(at + below(3));
    }
    const pool = parseAddressPool(text);
    if (typeof pool === "string") continue;
    for (const each of addressesOf(pool).take(3)) {
      strictEqual(placeInPool(pool, each), "range", text);
    }
  }
});
