// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { CodedError } from "../../base/errors.ts";
import type { YamlNode } from "./node.ts";
import { parseYaml } from "./parse.ts";

/** Converts a node to plain values, with every scalar as a string. */
function values(node: YamlNode): unknown {
  if (node.kind === "scalar") return node.text;
  if (node.kind === "seq") return node.items.map(values);
  return Object.fromEntries(node.entries.map(({ key, value }) => [key, values(value)]));
}

function read(text: string): unknown {
  const roots = parseYaml(text).roots.map(({ node }) => values(node));
  return roots.length === 1 ? roots[0] : roots;
}

const READ: readonly (readonly [text: string, value: unknown])[] = [
  ["a: 1\nb:\n  c: x y\n  d: 'it''s'\n", { a: "1", b: { c: "x y", d: "it's" } }],
  ["a:\n- x\n- b: 1\n  c: 2\n-\n  d: 3\ne:", { a: ["x", { b: "1", c: "2" }, { d: "3" }], e: "" }],
  ["- - a\n  - b\n-   - c\n", [["a", "b"], ["c"]]],
  ['{"a":1,b: [c, {d}, e: f,],"g":{}}', { a: "1", b: ["c", { d: "" }, { e: "f" }], g: {} }],
  ["a: x\n  y\n\n  z # no\nb: u#v\n", { a: "x y\nz", b: "u#v" }],
  ['a: "x\n  y\n\n  z\\n \\\n  w\\x41"\n', { a: "x y\nz\n wA" }],
  ["? a\n: b\n? c\nd: e\n", { a: "b", c: "", d: "e" }],
  ["a: &x {b: c}\nd: *x\ne:\n  <<: *x\n  f: g\n", {
    a: { b: "c" },
    d: { b: "c" },
    e: { f: "g", b: "c" },
  }],
  ["a: &x\n  b: c\n&k d: e\n", { a: { b: "c" }, d: "e" }],
  ["%YAML 1.2\n---\na: b\n...\n# end\n---\n- c\n---\n", [{ a: "b" }, ["c"], ""]],
  ["\ufeffa: b\r\nc: |\r\n  d\r\n  e\r\n", { a: "b", c: "d\ne\n" }],
  ["a: b\rc: d\r", { a: "b", c: "d" }],
  ["a: b\t\n\t\nc:\td\n", { a: "b", c: "d" }],
  // Trailing line breaks of block scalars, also at the end of the file.
  ["a: |\n  x\n\n\nb: |-\n  x\n\nc: |+\n  x\n\n", { a: "x\n", b: "x", c: "x\n\n" }],
  ["a: |\n  x", { a: "x" }],
  ["a: |\n  x\n", { a: "x\n" }],
  ["a: |+\n  x\n\n", { a: "x\n\n" }],
  ["a: >\n  x\n  y\n\n  z\n    deep\n  back", { a: "x y\nz\n  deep\nback" }],
  ["a: |2 # two\n    x\n  y\n", { a: "  x\ny\n" }],
];

for (const [text, value] of READ) {
  Deno.test(`parseYaml() reads ${JSON.stringify(text)}`, () => {
    assert.deepEqual(read(text), value);
  });
}

const REFUSED: readonly (readonly [text: string, message: RegExp])[] = [
  ["a: b: c\n", /line 1, column 5: mapping values are not allowed/],
  ["a: b\n  c: d\n", /line 2, column 4: mapping values are not allowed/],
  ["a:\n    b: 1\n  c: 2\n", /line 3, column 3: .*indented differently/],
  ["a: 1\n- b\n", /line 2, column 1: .*a list item inside a mapping/],
  ["a: - b\n", /line 1, column 4: block sequence entries/],
  ["a: 'x' y\n", /line 1, column 8: .*follows a complete value/],
  ["a: [b\nc: d\n", /line 1, column 4: a bracket is never closed/],
  ["a: [b {c}]\n", /line 1, column 7: did not find expected/],
  ["a: 'b\n", /line 1, column 4: a quote is never closed/],
  ["a: @b\n", /line 1, column 4: .*needs quotes/],
  ["```yaml\na: b\n```\n", /line 1, column 1: found a Markdown code fence/],
  ["a: b\n```\n", /line 2, column 1: found a Markdown code fence/],
  ["a: 1\na: 2\n", /line 2, column 1: mapping key "a" already defined/],
  ["a:\n\tb: c\n", /line 2, column 1: a tab character cannot indent/],
  ["a: \u00a0b\n", /line 1, column 4: a no-break space \(U\+00A0\)/],
  ["a:\u00a0b\n", /line 1, column 3: a no-break space \(U\+00A0\)/],
  ["a: *b\n", /column 4: an alias without an anchor; [^b]* begins with \* needs quotes$/],
  ["a: &b [*b]\n", /an anchor contains itself$/],
  ["a: \0\n", /line 1, column 4: control characters/],
  ["[".repeat(101), /nested too deeply/],
  [" ".repeat((16 << 20) + 1), /has 16.0 MiB; the limit is 16 MiB/],
];

for (const [text, message] of REFUSED) {
  Deno.test(`parseYaml() refuses ${JSON.stringify(text.slice(0, 40))}`, () => {
    assert.throws(() => parseYaml(text), { code: "invalidArgument", message });
  });
}

const SECRET = "not-for-the-log";

/** Documents with various syntax errors next to a secret. */
const WITH_SECRET = [
  `token: ${SECRET}: x`,
  `{"token":"${SECRET}" "a":1}`,
  `{"token":"${SECRET}"`,
  `token: "${SECRET}`,
  `token: "${SECRET}\\q"`,
  `- ${SECRET}\n x: y`,
  `token: ${SECRET}\r x: y\r`,
  `token: @${SECRET}`,
  `token: [${SECRET}`,
  `token: '${SECRET}' ${SECRET}`,
  `${SECRET}\nb: c`,
  `a: |x${SECRET}\n`,
  `a: \u00a0${SECRET}`,
];

Deno.test("parseYaml() quotes no value in its errors", () => {
  for (const text of WITH_SECRET) {
    assert.throws(() => parseYaml(text), (error) => {
      assert.ok(error instanceof CodedError, text);
      assert.ok(!JSON.stringify([error.message, error.details]).includes(SECRET), text);
      return true;
    });
  }
});

Deno.test("parseYaml() keeps the position of each node", () => {
  const text = parseYaml("a:\n  - b: 'c'\n    d:\n");
  const places: string[] = [];
  const walk = (node: YamlNode) => {
    const { line, column } = text.position(node.offset);
    places.push(`${node.kind} ${line}:${column}`);
    if (node.kind === "seq") node.items.forEach(walk);
    if (node.kind === "map") node.entries.forEach(({ value }) => walk(value));
  };
  text.roots.forEach(({ node }) => walk(node));
  assert.deepEqual(places, ["map 1:1", "seq 2:3", "map 2:5", "scalar 2:8", "scalar 3:7"]);
});
