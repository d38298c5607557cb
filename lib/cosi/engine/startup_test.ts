// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { virtualClock } from "../../base/testing_clock.ts";
import { defineController } from "../controller.ts";
import { one } from "../inputs.ts";
import type { Plan } from "../plan.ts";
import { createState } from "../state/core.ts";
import { openMemoryStore } from "../store/memory.ts";
import { createResource } from "../typed.ts";
import { startRuntime } from "./runtime.ts";
import { Source, Target } from "./testing_types.ts";

const MAX_MS = 10_000;

const Setting = { ...Source, type: `setting.${Source.type}` };
const Session = { ...Source, type: `session.${Source.type}` };

const DECLARED = {
  eager: { isEager: true, output: { ...Target, type: `eager.${Target.type}` } },
  ephemeral: { output: { ...Target, type: `ephemeral.${Target.type}`, ephemeral: true } },
  plain: { output: Target },
};

const AT_ONCE = ["eager a", "eager b", "ephemeral a", "ephemeral b"];

/** Runs three controllers on the stored items "a" and "b". */
async function startFixture() {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore() }, []);
  for (const id of ["a", "b"]) await createResource(state, Source, id, { spec: {} });
  const seen: string[] = [];
  const outside = { isBusy: true };
  const controllers = Object.entries(DECLARED).map(([name, declared]) =>
    defineController({
      ...declared,
      name: `${name}.TestController`,
      primary: Source,
      inputs: { setting: one(Setting), session: one(Session) },
      keepsPrimary: false,
      plan: ({ metadata }): Plan<typeof Target> => {
        seen.push(`${name} ${metadata.id}`);
        return { kind: "write", spec: {} };
      },
    })
  );
  const startup = { isBusy: () => outside.isBusy, maxMs: MAX_MS, restored: [Session] };
  const runtime = startRuntime({ state, clock, controllers, startup, sliceMs: Infinity });
  await runtime.ready;
  /** The reconciles since the last call. */
  const seenWithin = async (ms: number): Promise<string[]> => {
    await clock.pass(ms);
    await clock.pass(0);
    return seen.splice(0).sort();
  };
  return { state, runtime, outside, seenWithin, [Symbol.asyncDispose]: () => runtime.stop() };
}

Deno.test("the initial resync waits for urgent work, except in eager controllers", async () => {
  await using fixture = await startFixture();
  const { runtime, outside, seenWithin } = fixture;
  deepStrictEqual(await seenWithin(1_000), AT_ONCE);
  strictEqual(runtime.isIdle, false);
  outside.isBusy = false;
  deepStrictEqual(await seenWithin(1_000), ["plain a", "plain b"]);
  strictEqual(runtime.isIdle, true);
});

Deno.test("a new or changed item does not wait for the initial resync, and skips it", async () => {
  await using fixture = await startFixture();
  const { state, outside, seenWithin } = fixture;
  await seenWithin(1_000);
  await createResource(state, Setting, "a", { spec: {} });
  deepStrictEqual(await seenWithin(1), ["eager a", "ephemeral a", "plain a"]);
  await createResource(state, Source, "c", { spec: {} });
  deepStrictEqual(await seenWithin(1), ["eager c", "ephemeral c", "plain c"]);
  outside.isBusy = false;
  deepStrictEqual(await seenWithin(1_000), ["plain b"]);
});

Deno.test("a restored input waits for the initial resync, unless its item has changed", async () => {
  await using fixture = await startFixture();
  const { state, outside, seenWithin } = fixture;
  await createResource(state, Setting, "a", { spec: {} });
  await seenWithin(1_000);
  for (const id of ["a", "b"]) await createResource(state, Session, id, { spec: {} });
  deepStrictEqual(await seenWithin(1_000), [...AT_ONCE, "plain a"]);
  outside.isBusy = false;
  deepStrictEqual(await seenWithin(1_000), ["plain b"]);
});

Deno.test("the initial resync starts at its time limit, however busy the server is", async () => {
  await using fixture = await startFixture();
  deepStrictEqual(await fixture.seenWithin(MAX_MS - 1), AT_ONCE);
  deepStrictEqual(await fixture.seenWithin(2), ["plain a", "plain b"]);
});

Deno.test("a stopped runtime does not start its postponed resync", async () => {
  await using fixture = await startFixture();
  await fixture.seenWithin(1_000);
  await fixture.runtime.stop();
  deepStrictEqual(await fixture.seenWithin(MAX_MS), []);
});

Deno.test("a runtime counts as resynced only after its postponed resync, or when it stops", async () => {
  for (const end of ["resync", "stop"]) {
    await using fixture = await startFixture();
    let isResynced = false;
    void fixture.runtime.resynced.then(() => isResynced = true);
    await fixture.seenWithin(1_000);
    strictEqual(isResynced, false);
    if (end === "stop") await fixture.runtime.stop();
    fixture.outside.isBusy = false;
    await fixture.seenWithin(1_000);
    await fixture.seenWithin(1_000);
    strictEqual(isResynced, true, end);
  }
});

Deno.test("no time limit makes a runtime resynced while an item has not been reconciled", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore() }, []);
  await createResource(state, Source, "a", { spec: {} });
  const [gathered, acted] = [Promise.withResolvers<object>(), Promise.withResolvers<object>()];
  const controller = defineController({
    name: "slow.TestController",
    primary: Source,
    inputs: {},
    output: Target,
    gather: () => gathered.promise,
    plan: (): Plan<typeof Target, true> => ({ kind: "write", spec: {}, action: true }),
    act: () => acted.promise,
  });
  await using runtime = startRuntime({
    state,
    clock,
    controllers: [controller],
    sliceMs: Infinity,
  });
  strictEqual(runtime.isResynced, false);
  await runtime.ready;
  await clock.pass(25_000);
  strictEqual(runtime.isResynced, false);
  gathered.resolve({});
  await clock.pass(1);
  strictEqual(runtime.isResynced, true, "a long call does not count");
  acted.resolve({});
  await clock.pass(1);
  strictEqual(runtime.isResynced, true);
});
