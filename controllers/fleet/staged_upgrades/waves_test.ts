// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { codeOf } from "../../../lib/base/errors.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { splitWaves } from "../../../resources/staged_upgrades/summary.ts";
import { assignWaves } from "./waves.ts";

/** `a` to `j`. `a` needs no upgrade, `h` to `j` are for staging, and `h` is unavailable. */
const CLUSTERS = [..."abcdefghij"].map((name) => ({
  name,
  labels: { env: name >= "h" ? "staging" : "prod", zone: "cj".includes(name) ? "eu" : "us" },
  needsUpgrade: name !== "a",
  isAvailable: name !== "h",
}));

function wavesOf(text: string, canary = ""): string {
  return assignWaves({ waves: splitWaves(text), canary }, CLUSTERS)
    .map(({ members }) => members.map(({ name }) => name).join("")).join(" ");
}

Deno.test("the canary is an available cluster of the first wave, unless it is named", () => {
  strictEqual(wavesOf(""), "b cdefghij");
  strictEqual(wavesOf("env=staging"), "i hj bcdefg");
  strictEqual(wavesOf("env=staging", "d"), "d hij bcefg");
});

Deno.test("smaller clusters that have machines go first, also while they are unavailable", () => {
  const sizes: Record<string, number> = { a: 1, b: 9, c: 0, e: 3, h: 2 };
  const sized = CLUSTERS.map((each) => ({ ...each, size: sizes[each.name] ?? 5 }));
  deepStrictEqual(
    assignWaves({ waves: ["30%"], canary: "" }, sized)
      .map(({ members }) => members.map(({ name }) => name).join("")),
    ["h", "ed", "fgijbc"],
  );
});

Deno.test("percentages are cumulative and include the canary", () => {
  strictEqual(wavesOf("30%,60%,100%"), "b cd efg hij");
  strictEqual(wavesOf("1%,env=staging,50%"), "b hij c defg");
});

Deno.test("waves are read as people type them", () => {
  strictEqual(wavesOf(" env in (staging, qa) & zone=eu ;\r\n zone=eu,, 50 %, "), "j c bde fghi");
});

Deno.test("a wave or canary that cannot be meant is refused", () => {
  throws(() => wavesOf("env=stagign"), /"env=stagign" matches none/);
  throws(() => wavesOf("25"), /"25" matches none.*such as "25%"/);
  throws(() => wavesOf("50%,25%"), /"25%" must be above 50%/);
  throws(() => wavesOf("101%"), /at most 100%/);
  throws(() => wavesOf("", "a"), /canary "a" is not one of/);
});

Deno.test("any text is refused or puts each cluster into one wave", () => {
  const random = seededRandom(SEED);
  const parts = [
    "env=prod",
    "zone=eu",
    "zone",
    "40%",
    "80%",
    ",",
    ",",
    ",",
    "&",
    "(",
    ")",
    " ",
    "%",
  ];
  for (let run = 0; run < 500; run++) {
    const text = Array.from({ length: run % 6 }, () => parts[Math.floor(random() * parts.length)])
      .join("");
    let names;
    try {
      names = wavesOf(text).replaceAll(" ", "");
    } catch (error) {
      strictEqual(codeOf(error), "invalidArgument", text);
      continue;
    }
    deepStrictEqual([...names].sort(), [..."bcdefghij"], text);
  }
});
