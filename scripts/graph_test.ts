// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Derived, Extra, PARENT, Source, Target } from "../cosi/engine/testing_types.ts";
import { defineController } from "../cosi/controller.ts";
import { held, lookup, many } from "../cosi/inputs.ts";
import { type Plan, wait } from "../cosi/plan.ts";
import { defineCollector } from "../cosi/collector.ts";
import type { Observation } from "../cosi/observation.ts";
import { testReason } from "../cosi/testing_reason.ts";
import { renderGraph } from "./graph.ts";

const CONTROLLERS = [
  defineController({
    name: "test.EffectController",
    primary: Source,
    inputs: { extras: many(Extra, PARENT), extra: held(Extra), target: lookup(Target) },
    outputs: Target,
    plan: () => wait(testReason("never")),
    finalize: () => Promise.resolve(),
  }),
  defineCollector({
    name: "other.SeenCollector",
    output: Derived,
    observe: async function* (): AsyncGenerator<Observation<string>> {},
    plan: (): Plan<typeof Derived> => wait(testReason("never")),
  }),
];

Deno.test("renderGraph() lists each input type once, as watched or only read", () => {
  deepStrictEqual(renderGraph(CONTROLLERS).split("\n").filter((line) => line.startsWith("| `")), [
    "| `other.SeenCollector` | collector | observations | Deriveds |  |  |",
    "| `test.EffectController` | effect | Sources | Targets | Extras | Targets |",
  ]);
});

Deno.test("renderGraph() does not depend on the order of the catalogue", () => {
  strictEqual(renderGraph(CONTROLLERS), renderGraph(CONTROLLERS.toReversed()));
});
