// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { virtualClock } from "../../base/testing_clock.ts";
import { defineController } from "../controller.ts";
import { one } from "../inputs.ts";
import { type Plan, TerminalError } from "../plan.ts";
import { createState } from "../state/core.ts";
import { openMemoryStore } from "../store/memory.ts";
import { createResource, removeResource } from "../typed.ts";
import { startRuntime } from "./runtime.ts";
import { Extra, Source, Target } from "./testing_types.ts";

Deno.test("each resync covers 500 items and skips none, even when items are deleted", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore() }, []);
  const ids = Array.from({ length: 1_100 }, (_, at) => String(1_000 + at));
  for (const id of ids) await createResource(state, Source, id, { spec: {} });
  const seen: string[] = [];
  const controller = defineController({
    name: "test.ResyncController",
    primary: Source,
    output: Target,
    keepsPrimary: false,
    plan: ({ metadata }): Plan<typeof Target> => {
      seen.push(metadata.id);
      return { kind: "write", spec: {} };
    },
  });
  const options = { state, clock, random: () => 0.5, resyncMs: 1_000, sliceMs: Infinity };
  await using runtime = startRuntime({ ...options, controllers: [controller] });
  const seenIn = async (ms: number): Promise<string[]> => {
    await clock.pass(ms);
    while (!runtime.isIdle) await clock.pass(0);
    return seen.splice(0).sort();
  };
  await runtime.ready;
  strictEqual((await seenIn(500)).length, ids.length);
  deepStrictEqual(await seenIn(1_000), ids.slice(0, 500));
  await removeResource(state, Source, "1499");
  deepStrictEqual(await seenIn(1_000), ids.slice(500, 1_000));
  deepStrictEqual(await seenIn(1_000), [...ids.slice(0, 400), ...ids.slice(1_000)]);
});

Deno.test("a TerminalError is final until an input changes, even after a resync during the act", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore() }, []);
  for (const id of ["a", "b"]) await createResource(state, Source, id, { spec: {} });
  const calls = new Map<string, number>();
  const controller = defineController({
    name: "test.StopController",
    primary: Source,
    inputs: { extra: one(Extra) },
    output: Target,
    concurrency: 2,
    plan: (): Plan<typeof Target, string> => ({ kind: "write", action: "go", spec: {} }),
    act: async ({ metadata: { id } }) => {
      calls.set(id, (calls.get(id) ?? 0) + 1);
      if (id !== "a" || calls.get(id) !== 1) return;
      await clock.sleep(1_200);
      throw new TerminalError("bad disk");
    },
  });
  const options = { state, clock, random: () => 0.5, resyncMs: 1_000, sliceMs: Infinity };
  await using runtime = startRuntime({ ...options, controllers: [controller] });
  const callsAfter = async (ms: number): Promise<Record<string, number>> => {
    await clock.pass(ms);
    while (!runtime.isIdle) await clock.pass(1);
    return Object.fromEntries(calls);
  };
  await runtime.ready;
  // The second item counts the resyncs.
  deepStrictEqual(await callsAfter(1_500), { a: 1, b: 2 });
  const stopped = runtime.waits.find(controller.name, "a");
  deepStrictEqual([stopped?.state, stopped?.reason], ["stopped", "bad disk"]);
  deepStrictEqual(await callsAfter(1_000), { a: 1, b: 3 });
  await createResource(state, Extra, "a", { spec: {} });
  while (calls.get("a") === 1) await clock.pass(0);
  deepStrictEqual(await callsAfter(0), { a: 2, b: 3 });
  deepStrictEqual(await callsAfter(1_000), { a: 3, b: 4 });
});
