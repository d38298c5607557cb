// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { covensOf, liesWithin, parseScope, traitKeysOf } from "./scope.ts";

type Host = readonly [coven: string, service: string, host: string];

/** A scope's text, and its meaning without the parser. */
type Example = readonly [text: string, admits: (host: Host) => boolean];

const CONDITIONS: readonly Example[] = [
  ["coven=a", ([coven]) => coven === "a"],
  ["coven in (a, b)", ([coven]) => coven !== "c"],
  ["service=a", ([, service]) => service === "a"],
  ["host=a", ([, , host]) => host === "a"],
  ["host matches *", () => true],
];

const EXAMPLES = CONDITIONS.flatMap(([one, first]) =>
  CONDITIONS.flatMap(([other, second]): Example[] => [
    [`${one} AND ${other}`, (host) => first(host) && second(host)],
    [`${one} OR ${other}`, (host) => first(host) || second(host)],
    [`(${one} OR ${other}) AND host=b`, (it) => (first(it) || second(it)) && it[2] === "b"],
  ])
).concat(CONDITIONS);

const NAMES = ["a", "b", "c"];
const HOSTS = NAMES.flatMap((a) => NAMES.flatMap((b) => NAMES.map((c): Host => [a, b, c])));

Deno.test("liesWithin() never holds for a scope that admits a further host", () => {
  for (const [inner, admits] of EXAMPLES) {
    assert.ok(liesWithin(parseScope(inner), parseScope(inner)), inner);
    for (const [outer, allows] of EXAMPLES) {
      if (HOSTS.filter(admits).every(allows)) continue;
      assert.ok(!liesWithin(parseScope(inner), parseScope(outer)), `${inner} within ${outer}`);
    }
  }
});

Deno.test("parseScope() accepts 32 conditions and 4 levels, and no more", () => {
  const long = (count: number) => Array(count).fill("coven=a").join(" OR ");
  const deep = (count: number) => `${"(".repeat(count)}coven=a${")".repeat(count)}`;
  assert.equal(covensOf(parseScope(long(32))).length, 32);
  assert.deepEqual(parseScope(deep(4)), parseScope("coven=a"));
  for (const text of [long(33), deep(5)]) assert.throws(() => parseScope(text), /at most 32/);
});

Deno.test("a scope names its covens and traits at every level", () => {
  const scope = parseScope("trait.os.family=Debian AND (coven in (Web, db) OR trait.rack=7)");
  assert.deepEqual([covensOf(scope), traitKeysOf(scope)], [["web", "db"], ["os.family", "rack"]]);
});
