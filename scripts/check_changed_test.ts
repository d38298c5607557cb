// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fitIntoBudget, selectAffected } from "./check_changed.ts";
import type { Edge, EdgeKind } from "./module_graph.ts";
import { describeTestFile } from "./test_tiers.ts";

const IMPORTS: readonly (readonly [from: string, to: string, kind?: EdgeKind])[] = [
  ["a/plan_test.ts", "a/plan.ts"],
  ["a/controller.ts", "a/plan.ts"],
  ["a/controller_test.ts", "a/controller.ts"],
  ["b/view.ts", "a/plan.ts", "type"],
  ["b/view_test.ts", "b/view.ts"],
  ["b/view.ts", "b/deleted.ts"],
  ["tests/server_test.ts", "a/controller.ts", "dynamic"],
];
const EDGES: Edge[] = IMPORTS.map(([from, to, kind = "value"]) => ({ from, to, kind, line: 1 }));
const EXISTING = new Set([...IMPORTS.map(([from]) => from), "a/plan.ts", "README.md"]);

Deno.test("a change selects its importers for the type check, and dependent tests at any depth", () => {
  deepStrictEqual(selectAffected(["a/plan.ts", "README.md"], EDGES, EXISTING), {
    toTypeCheck: ["a/controller.ts", "a/plan.ts", "a/plan_test.ts", "b/view.ts"],
    tests: ["a/plan_test.ts", "a/controller_test.ts", "tests/server_test.ts"],
  });
});

Deno.test("a file's own quick test always runs, and other quick tests while they fit", () => {
  const tiers = { ci: "ci", full: "full", long: "quick", near: "quick", far: "quick" };
  const path = (name: string): string => `tests/${name}_test.ts`;
  const tests = Object.entries(tiers).map(([name, tier]) =>
    describeTestFile(path(name), `// @tier ${tier}`)
  );
  const durations = {
    ...Object.fromEntries(tests.map((test) => [test.path, 15])),
    [path("long")]: 99,
  };
  deepStrictEqual(fitIntoBudget(tests, [path("full")], durations), [path("near")]);
  deepStrictEqual(fitIntoBudget(tests, ["tests/long.ts"], durations), [path("long")]);
});

Deno.test("a deleted file selects the modules that still import it", () => {
  deepStrictEqual(selectAffected(["b/deleted.ts"], EDGES, EXISTING), {
    toTypeCheck: ["b/view.ts"],
    tests: ["b/view_test.ts"],
  });
});
