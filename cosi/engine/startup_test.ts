// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { virtualClock } from "../../base/testing_clock.ts";
import { defineController } from "../controller.ts";
import type { Plan } from "../plan.ts";
import { createState } from "../state/core.ts";
import { openMemoryStore } from "../store/memory.ts";
import { createResource } from "../typed.ts";
import { startRuntime } from "./runtime.ts";
import type { StartupScope } from "./startup.ts";
import { Source, Target } from "./testing_types.ts";

const MAX_MS = 10_000;

/** Runs one controller of each scope on the stored item "old". */
async function startFixture() {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore() }, []);
  await createResource(state, Source, "old", { spec: {} });
  const seen = new Set<string>();
  const outside = { isBusy: true };
  const controllers = (["all", "changes", "nothing"] as const).map((scope) =>
    defineController({
      name: `${scope}.TestController`,
      primary: Source,
      output: { ...Target, type: `${scope}.${Target.type}` },
      keepsPrimary: false,
      plan: ({ metadata }): Plan<typeof Target> => {
        seen.add(`${scope} ${metadata.id}`);
        return { kind: "write", spec: {} };
      },
    })
  );
  const scopeOf = (name: string) => name.split(".")[0] as StartupScope;
  const startup = { scopeOf, isBusy: () => outside.isBusy, maxMs: MAX_MS };
  const runtime = startRuntime({ state, clock, controllers, startup, sliceMs: Infinity });
  await runtime.ready;
  const seenAfter = async (ms: number): Promise<string[]> => {
    await clock.pass(ms);
    await clock.pass(0);
    return [...seen].sort();
  };
  return { state, runtime, outside, seenAfter, [Symbol.asyncDispose]: () => runtime.stop() };
}

Deno.test("the startup phase defers stored items and whole controllers, and loses none", async () => {
  await using fixture = await startFixture();
  const { state, runtime, outside, seenAfter } = fixture;
  deepStrictEqual(await seenAfter(1_000), ["all old"]);
  await createResource(state, Source, "new", { spec: {} });
  deepStrictEqual(await seenAfter(1_000), ["all new", "all old", "changes new"]);
  deepStrictEqual([runtime.isStarting, runtime.isIdle], [true, false]);
  outside.isBusy = false;
  deepStrictEqual(await seenAfter(1_000), [
    "all new",
    "all old",
    "changes new",
    "changes old",
    "nothing new",
    "nothing old",
  ]);
  deepStrictEqual([runtime.isStarting, runtime.isIdle], [false, true]);
});

Deno.test("the startup phase ends at its time limit, however busy the server is", async () => {
  await using fixture = await startFixture();
  deepStrictEqual(await fixture.seenAfter(MAX_MS - 1), ["all old"]);
  deepStrictEqual(await fixture.seenAfter(2), ["all old", "changes old", "nothing old"]);
});

Deno.test("a runtime that stops during the startup phase starts no deferred work", async () => {
  await using fixture = await startFixture();
  await fixture.seenAfter(1_000);
  await fixture.runtime.stop();
  deepStrictEqual(await fixture.seenAfter(MAX_MS), ["all old"]);
});
