// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import type { Value, ValueMap } from "../../../lib/lang/template/values.ts";
import { parseDocument } from "../document/node.ts";
import { Findings, startOf } from "../finding.ts";
import { Secrets } from "../secrets.ts";
import { refused } from "../testing.ts";
import { showValue } from "../value.ts";
import { checkInput, type OnReference } from "./check.ts";
import { NamedTypes, readContract } from "./contract.ts";
import { FORMATS } from "./formats.ts";

function check(text: string, given: ValueMap, onReference?: OnReference): ValueMap {
  const findings = new Findings();
  const contract = readContract(
    parseDocument("f", text)?.entries,
    new NamedTypes(undefined, findings),
    findings,
  );
  deepStrictEqual(findings.list(), []);
  const scope = { values: {}, nowMs: 0, secrets: new Secrets(() => ({ key: "opened" })) };
  return checkInput(contract, given, {
    scope,
    place: startOf("f"),
    origin: "operator",
    onReference,
  });
}

/** A random field with a valid value, and a value that is invalid exactly at `paths`. */
interface Drawn {
  readonly field: ValueMap;
  readonly good: Value;
  readonly bad: Value;
  readonly paths: readonly string[];
}

function draw(below: (count: number) => number, depth: number): Drawn {
  const kind = depth === 0 ? 2 : below(3);
  if (kind === 0) {
    const { field, good, bad, paths } = draw(below, depth - 1);
    const spoilt = Array.from({ length: below(4) }, () => below(2) === 0);
    return {
      field: { type: "array", items: field, min_items: spoilt.length, max_items: spoilt.length },
      good: spoilt.map(() => good),
      bad: spoilt.map((is) => is ? bad : good),
      paths: spoilt.flatMap((is, index) => is ? paths.map((path) => `[${index}]${path}`) : []),
    };
  }
  if (kind === 1) {
    const [a, b, lacks, adds] = [
      draw(below, depth - 1),
      draw(below, depth - 1),
      below(2) === 0,
      below(2) === 0,
    ];
    return {
      field: {
        type: "object",
        properties: { a: a.field, constructor: b.field },
        required: ["constructor"],
        additional_properties: false,
      },
      good: { a: a.good, constructor: b.good },
      bad: Object.fromEntries([
        ["a", a.bad],
        ...lacks ? [] : [["constructor", b.good]],
        ...adds ? [["c", 1n]] : [],
      ]),
      paths: [
        ...a.paths.map((path) => `.a${path}`),
        ...lacks ? [".constructor"] : [],
        ...adds ? [".c"] : [],
      ],
    };
  }
  const n = below(50) + 2;
  const scalars: [ValueMap, Value, ...Value[]][] = [
    [
      { type: "integer", min: n, max: n + 1 },
      BigInt(n + below(2)),
      BigInt(n - 1),
      BigInt(n + 2),
      n + 0.5,
      `${n}`,
    ],
    [{ type: "number", exclusive_min: n, exclusive_max: n + 1 }, n + 0.5, n, BigInt(n + 1), true],
    [
      { type: "string", min_length: n, max_length: n },
      "😀".repeat(n),
      "😀".repeat(n - 1),
      "a".repeat(n + 1),
      [],
    ],
    [{ type: "string", pattern: "a+|b" }, "a".repeat(n), "ab", "a\n", 1n],
    [{ type: "string", enum: ["a", `${n}`] }, `${n}`, "A", BigInt(n)],
    [{ type: "boolean" }, below(2) === 0, "true", 0n, {}],
    [
      { type: "array", items: { type: "integer" }, unique: true },
      [1n, BigInt(n)],
      [BigInt(n), n],
      "a",
    ],
  ];
  const [field, good, ...bad] = scalars[below(scalars.length)] ?? [{}, null];
  return { field, good, bad: bad[below(bad.length)] ?? null, paths: [""] };
}

Deno.test("checkInput() accepts valid values of a random schema and reports exactly the invalid paths", () => {
  const random = seededRandom(SEED);
  for (let round = 0; round < 500; round++) {
    const { field, good, bad, paths } = draw((count) => Math.floor(random() * count), 4);
    const text = showValue({ x: field });
    const note = `BATUTA_SEED=${SEED} ${text} ${showValue(bad)}`;
    deepStrictEqual(check(text, { x: good }), { x: good }, note);
    deepStrictEqual(check(showValue({ x: { ...field, default: good } }), {}), { x: good }, note);
    const named = [...refused(() => check(text, { x: bad })).matchAll(/: \$\.x(\S*)/g)].map((
      [, path],
    ) => path);
    deepStrictEqual(named.sort(), paths.toSorted(), note);
    const ofSecret = refused(() => check(showValue({ x: { ...field, secret: true } }), { x: bad }));
    ok(!ofSecret.includes("it is"), note);
  }
});

Deno.test("checkInput() treats an empty string as absent, and evaluates required_when after defaults", () => {
  const text =
    "a: {type: string, default: tls}\nb: {type: string, required_when: input.a == 'tls'}\nc: {type: string, allow_empty: true}";
  match(
    refused(() => check(text, { a: "", b: "" })),
    /^f:2:1: error missing_required_field: \$\.b is required when/,
  );
  deepStrictEqual(check(text, { a: "plain", b: "", c: "" }), { a: "plain", c: "" });
});

Deno.test("checkInput() lets an operator refer to secrets in the scope only, and reports each attempt", () => {
  for (
    const [scope, path, isAllowed] of [
      ["secret/app/*", "secret/app/db", true],
      ["secret/app", "secret/app", true],
      ["secret/app", "secret/app/db", false],
      ["secret/app/*", "secret/apple/db", false],
      ["secret/*", "secret/keeper/jwt", false],
      ["secret/*", "secret/internal/a", false],
    ] as const
  ) {
    const tries: unknown[] = [];
    const text = `x: {type: string, secret: true, vault_scope: ${scope}, enum: [opened]}`;
    match(
      refused(() => check(text, { x: `vault:${path}#key` }, (...told) => tries.push(told))),
      isAllowed ? /^$/ : /vault_ref_not_allowed/,
    );
    deepStrictEqual(tries, [[path, isAllowed]]);
    match(
      refused(() => check(text, { x: "vault:secret/app/../keeper/a" })),
      /vault_ref_invalid_format/,
    );
  }
  match(refused(() => check("x: {type: string}", { x: "vault:a/b#key" })), /vault_ref_not_allowed/);
  deepStrictEqual(check("x: {type: string, default: 'vault:a/b#key'}", {}), { x: "opened" });
});

Deno.test("each format accepts its example and rejects a slightly invalid value", () => {
  const misses = [
    "a.b",
    "10.0.0.1",
    "1.2.3.256",
    "1::2::3",
    "10.0.0.0/33",
    "a@b@example.org",
    "/path",
    "123e4567",
    "1.02.3",
    "1d1h",
  ];
  for (const [index, [name, { example, test }]] of [...FORMATS].entries()) {
    ok(test(example), name);
    strictEqual(test(misses[index] ?? example), false, name);
  }
});
