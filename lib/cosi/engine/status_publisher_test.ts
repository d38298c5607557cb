// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import {
  ControllerSpecSchema,
  ControllerWaitSpecSchema,
} from "../../../proto/gen/batuta/engine_pb.ts";
import { virtualClock } from "../../base/testing_clock.ts";
import { defineController } from "../controller.ts";
import { one } from "../inputs.ts";
import { type Plan, wait } from "../plan.ts";
import { defineResource } from "../resource.ts";
import { createState } from "../state/core.ts";
import type { Store } from "../state/store.ts";
import { openMemoryStore } from "../store/memory.ts";
import { startHarness } from "../testing.ts";
import { testReason } from "../testing_reason.ts";
import { createResource } from "../typed.ts";
import { startRuntime } from "./runtime.ts";
import type { StatusTypes } from "./status_publisher.ts";
import { Extra, Source, Target } from "./testing_types.ts";

const TYPES: StatusTypes = {
  controllers: defineResource({
    type: "Controllers.test",
    namespace: "ephemeral",
    schema: ControllerSpecSchema,
    writer: "controller",
    access: "readOnly",
  }),
  waits: defineResource({
    type: "Waits.test",
    namespace: "ephemeral",
    schema: ControllerWaitSpecSchema,
    writer: "controller",
    access: "readOnly",
  }),
  itemTypeLabel: "test/type",
  itemIdLabel: "test/id",
  openLabel: "test/open",
};

const CONTROLLER = defineController({
  name: "test.CopyController",
  primary: Source,
  inputs: { extra: one(Extra) },
  output: Target,
  plan: (_source, { extra }): Plan<typeof Target> => {
    if (extra === undefined) return wait(testReason("extra is missing"));
    if (extra.spec.lastEndpoint === "none") return { kind: "destroy", reason: "not needed" };
    if (extra.spec.lastEndpoint === "bad") throw new Error("cannot use jointoken=secret here");
    return { kind: "write", spec: {} };
  },
});

Deno.test("the engine publishes the wait of an item until the item is done", async () => {
  await using harness = startHarness(CONTROLLER, { shows: TYPES });
  await harness.create(Source, "a", {});
  const key = "test.CopyController/a";
  const { metadata, spec } = await harness.eventually(TYPES.waits, key);
  deepStrictEqual(metadata.labels, {
    "test/type": "Sources.test",
    "test/open": "",
    "test/id": "a",
  });
  strictEqual(spec.reason, "extra is missing");
  strictEqual(spec.state, "waiting");
  ok(spec.since !== undefined);
  await harness.create(Extra, "a", { lastEndpoint: "bad" });
  const stopped = await harness.eventually(
    TYPES.waits,
    key,
    ({ spec }) => strictEqual(spec.state, "stopped"),
  );
  ok(stopped.spec.reason.includes("jointoken=REDACTED"), stopped.spec.reason);
  await harness.update(Extra, "a", { lastEndpoint: "good" });
  await harness.eventuallyGone(TYPES.waits, key);
});

Deno.test("the engine knows a declined item, but does not publish it", async () => {
  await using harness = startHarness(CONTROLLER, { shows: TYPES });
  await harness.create(Source, "a", {});
  await harness.eventually(TYPES.waits, "test.CopyController/a");
  await harness.create(Extra, "a", { lastEndpoint: "none" });
  await harness.eventuallyGone(TYPES.waits, "test.CopyController/a");
  strictEqual((await harness.eventuallyWaits(CONTROLLER.name, "a")).state, "declined");
});

Deno.test("the engine publishes a long-running call as a wait", async () => {
  const gate = Promise.withResolvers<void>();
  const controller = defineController({
    name: "test.SlowController",
    primary: Source,
    output: Target,
    plan: (): Plan<typeof Target, string> => ({ kind: "write", action: "go", spec: {} }),
    act: () => gate.promise,
  });
  await using harness = startHarness(controller, { shows: TYPES });
  await harness.create(Source, "a", {});
  const { spec } = await harness.eventually(TYPES.waits, "test.SlowController/a");
  strictEqual(spec.state, "acting");
  gate.resolve();
  await harness.eventuallyGone(TYPES.waits, "test.SlowController/a");
});

Deno.test("the engine keeps a blocked wait while it repeats the call that is refused", async () => {
  const [repeated, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let calls = 0;
  const controller = defineController({
    name: "test.RefusedController",
    primary: Source,
    output: Target,
    plan: (): Plan<typeof Target, string> => ({
      kind: "write",
      action: "go",
      spec: {},
      waiting: { ...testReason("refused"), severity: "blocked" },
      retryAfterMs: 1,
    }),
    act: async () => {
      if (++calls === 1) return;
      repeated.resolve();
      await gate.promise;
    },
  });
  await using harness = startHarness(controller, { shows: TYPES });
  await harness.create(Source, "a", {});
  await repeated.promise;
  const { reason } = await harness.eventuallyWaits(controller.name, "a").finally(gate.resolve);
  strictEqual(reason, "refused");
});

Deno.test("the engine deletes stale waits that it published before a restart", async () => {
  await using harness = startHarness(CONTROLLER, { shows: TYPES });
  await harness.create(Source, "a", {});
  await harness.eventually(TYPES.waits, "test.CopyController/a");
  await harness.stop();
  await harness.create(Extra, "a", { lastEndpoint: "good" });
  await harness.restart();
  await harness.eventuallyGone(TYPES.waits, "test.CopyController/a");
});

Deno.test("the engine publishes the inputs and outputs of its controllers", async () => {
  await using harness = startHarness(CONTROLLER, { shows: TYPES });
  const { spec } = await harness.eventually(TYPES.controllers, "test.CopyController");
  strictEqual(spec.shape, "transform");
  strictEqual(spec.primary?.type, "Sources.test");
  strictEqual(spec.output?.type, "Targets.test");
  deepStrictEqual(spec.inputs.map(({ kind, rule }) => [kind?.type, rule]), [
    ["Extras.test", "sameId"],
  ]);
});

/** Starts a runtime whose only item waits, and returns the waits that its first reader finds. */
async function readFirstWaits(slowMs: { gather: number; commit: number }): Promise<number> {
  const clock = virtualClock();
  const store = openMemoryStore();
  const commit: Store["commit"] = (...args) =>
    clock.sleep(slowMs.commit).then(() => store.commit(...args));
  const state = createState({ store: { ...store, commit } }, []);
  await clock.until(createResource(state, Source, "a", { spec: {} }));
  const controller = defineController({
    name: "slow.TestController",
    primary: Source,
    inputs: {},
    output: Target,
    gather: (_source, _reader, { signal }) => clock.sleep(slowMs.gather, signal).then(() => ({})),
    plan: (): Plan<typeof Target> => wait(testReason("held")),
  });
  await using runtime = startRuntime({
    state,
    clock,
    controllers: [controller],
    shows: TYPES,
    sliceMs: Infinity,
  });
  const found = runtime.resynced.then(() => state.list(TYPES.waits));
  await runtime.ready;
  await clock.pass(25_000);
  return (await found).length;
}

Deno.test("after a start, a reader waits for slow reconciles and writes, but not for ever", async () => {
  strictEqual(await readFirstWaits({ gather: 2_000, commit: 0 }), 1);
  strictEqual(await readFirstWaits({ gather: 0, commit: 2_000 }), 1);
  strictEqual(await readFirstWaits({ gather: 60_000, commit: 0 }), 0);
});
