// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { compareResults } from "./compare.ts";

const TOLERANCE = { values: /\.time$/, lists: /\.events\[\]$/ };

function brokenPaths(before: string, after: string, code = 0): string[] {
  const result = { command: "ctl", code: 0, stdout: before, stderr: "" };
  return compareResults(result, { ...result, code, stdout: after }, TOLERANCE).map((it) => it.path);
}

const CASES: readonly [name: string, before: string, after: string, paths: string[]][] = [
  ["an added field", '{"a": 1}', '{"a": 1, "b": 2}', []],
  ["a reworded message", "prod is ready", "prod is running", []],
  ["another time", '{"time": "12:00"}', '{"time": "12:01"}', []],
  ["an added event", '{"events": [1, 2]}', '{"events": [3, 2, 1]}', []],
  ["a renamed field", '[{"a": {"b": 1}}]', '[{"a": {"c": 1}}]', [".[].a.b"]],
  ["another value", '{"a": true}', '{"a": false}', [".a"]],
  ["a removed null", '{"a": null}', "{}", [".a"]],
  ["a time of another type", '{"time": "12"}', '{"time": 12}', [".time"]],
  ["an added item", "[]", "[1]", [".[]"]],
  ["a missing event", '{"events": [1, 2]}', '{"events": [1]}', [".events[]"]],
  ["no events", '{"events": [1]}', '{"events": []}', [".events[]"]],
  ["a renamed field in a stream", '{"a": 1}\n{"a": 2}', '{"a": 1}\n{"b": 2}', [".[].a"]],
  ["a message before the JSON", '{"a": 1}', 'Warning\n{"a": 1}', [""]],
];

for (const [name, before, after, paths] of CASES) {
  Deno.test(`compareResults() ${paths.length === 0 ? "accepts" : "reports"} ${name}`, () => {
    deepStrictEqual(brokenPaths(before, after), paths);
  });
}

Deno.test("compareResults() reports another exit code", () => {
  deepStrictEqual(brokenPaths("", "", 1), ["exit code"]);
});
