// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { defineController } from "../controller.ts";
import { held } from "../inputs.ts";
import { type Plan, wait } from "../plan.ts";
import type { ResourceType } from "../resource.ts";
import { testReason } from "../testing_reason.ts";
import { findConflicts, requireCompatible } from "./dependencies.ts";
import { Derived, Extra, Source, Target } from "./testing_types.ts";

function writing(name: string, output: ResourceType, primary: ResourceType = Source) {
  return defineController({
    name,
    primary,
    output,
    plan: (): Plan<ResourceType> => wait(testReason("never")),
  });
}

Deno.test("findConflicts() accepts controllers with distinct names and outputs", () => {
  deepStrictEqual(
    findConflicts([writing("test.AController", Target), writing("test.BController", Derived)]),
    [],
  );
});

Deno.test("findConflicts() reports a second writer of a type and a duplicate name", () => {
  deepStrictEqual(
    findConflicts([writing("test.AController", Target), writing("test.AController", Target)]),
    [
      'controller name "test.AController" is used twice',
      '"Targets.test" is written by "test.AController" and by "test.AController"',
    ],
  );
});

Deno.test("findConflicts() reports invalid names and inputs", () => {
  deepStrictEqual(findConflicts([writing("Peer", Target)]), [
    'controller name "Peer" is not like "area.NounController"',
  ]);
  deepStrictEqual(findConflicts([writing("test.LoopController", Source)]), [
    'controller "test.LoopController" writes its own primary "Sources.test"',
  ]);
  const holder = defineController({
    name: "test.HoldController",
    primary: Source,
    inputs: { extra: held(Extra), target: held(Target) },
    output: Target,
    concurrency: 0,
    plan: () => wait(testReason("never")),
  });
  deepStrictEqual(findConflicts([holder]), [
    'controller "test.HoldController" has concurrency 0, expected 1 or more',
    'controller "test.HoldController" holds its own output "Targets.test"',
  ]);
});

Deno.test("requireCompatible() reports all problems at once", () => {
  throws(
    () => requireCompatible([writing("Peer", Target), writing("peer", Target)]),
    /"Peer" is not like .*"peer" is not like .*written by "Peer" and by "peer"/,
  );
});
