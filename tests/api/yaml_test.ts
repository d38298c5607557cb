// SPDX-License-Identifier: AGPL-3.0-or-later

// Compares number formatting and key order with the public client's YAML library.

import { deepEqual } from "node:assert/strict";
import { compareKeys } from "../../lib/lang/yaml/key_order.ts";
import { writeFloat } from "../../lib/lang/yaml/write_scalar.ts";
import { askClient, clientTest } from "../support/ask_client.ts";

clientTest("writeFloat() writes numbers as the public client does", async () => {
  const powers = [-100, 100, ...Array.from({ length: 32 }, (_, index) => index - 8)];
  const sizes = [1, 1.5, 2.5, 5, 1.2345, 1.23456, 1.2345675, 9.99999, 9.999995, Math.PI, 10 / 3]
    .flatMap((digits) => powers.map((power) => `${digits}e${power}`));
  const numbers = [...sizes, 0, Number.MIN_VALUE, Number.MAX_VALUE, Infinity]
    .flatMap((size) => [`${size}`, `-${size}`]).concat("NaN");
  deepEqual(
    numbers.map((text) => `${writeFloat(Number(text), 6)}\n`),
    await askClient({ yaml: { numbers } }),
  );
});

clientTest("compareKeys() orders each pair as the public client does", async () => {
  const ends = [
    "",
    ..."aAbBzé日-_.~ 0129",
    ..."00 01 001 02 10 20 100 1a 9y 09y 10y 9-y 9.y -1 -a .1 .a".split(" "),
  ];
  const all = [
    ...new Set(["", "disk", "v1.", "v1.2.0"].flatMap((start) => ends.map((end) => start + end))),
  ];
  const keys = all.flatMap((left, index) =>
    all.slice(index + 1).map((right) => [left, right] as const)
  );
  const texts = await askClient<string[]>({ yaml: { keys } });
  deepEqual(
    keys.filter(([left, right], index) => {
      const isAscending = texts[index]?.endsWith(": 1\n");
      return compareKeys(left, right) < 0 !== isAscending ||
        compareKeys(right, left) > 0 !== isAscending;
    }),
    [],
  );
});
