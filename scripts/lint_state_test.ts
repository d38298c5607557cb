// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { CONTROLLER_STATE } from "./controller_state.ts";
import plugin from "./lint_plugin.ts";
import { ROOT } from "./tree.ts";

function report(file: string, source: string): string[] {
  return Deno.lint.runPlugin(plugin, `${ROOT}/controllers/${file}`, source)
    .filter(({ id }) => id === "batuta/listed-state").map(({ message }) => message);
}

Deno.test("state that outlives a reconcile must be listed, and other variables need not be", () => {
  const kept = [
    "const a = new WeakMap();",
    "let a: number = 0;",
    "export function fooController() { const a = new Map<string, number>(); }",
    "function createRunner() { const a: string[] = []; }",
    "class A { a = 0; }",
  ];
  for (const source of kept) {
    deepStrictEqual(report("a.ts", source), ['A restart of the server loses "a"'], source);
    deepStrictEqual(report("a_test.ts", source), []);
  }
  const others = [
    'const A = new Set(["a"]);',
    "function plan() { const a = new Map(); let b = 0; }",
    "function fooController() { return { gather() { const a = new Map(); } }; }",
  ];
  for (const source of others) deepStrictEqual(report("a.ts", source), [], source);
});

Deno.test("the list has no entry without its state", () => {
  deepStrictEqual(report("shared/talos_target.ts", "const CREDENTIALS = new WeakMap();"), []);
  deepStrictEqual(report("shared/talos_target.ts", ""), [
    'Remove "CREDENTIALS" from scripts/controller_state.ts',
  ]);
  const files = Object.keys(CONTROLLER_STATE);
  deepStrictEqual(files.filter((file) => !existsSync(`${ROOT}/controllers/${file}`)), []);
});
