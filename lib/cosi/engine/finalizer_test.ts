// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finalizers, effects and their cleanup. @module */

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { type Controller, defineController } from "../controller.ts";
import { held, one } from "../inputs.ts";
import { type Plan, wait } from "../plan.ts";
import { faultyState } from "../testing_faults.ts";
import type { Metadata, Resource } from "../resource.ts";
import { startHarness } from "../testing.ts";
import { testReason } from "../testing_reason.ts";
import { Derived, Extra, Source, Target } from "./testing_types.ts";

const NAME = "test.EffectController";

interface Log {
  readonly lines: string[];
}

/** An effect that logs each call and whether the output existed at that time. */
function effect(log: Log, finalize?: () => Promise<void | ReturnType<typeof wait>>): Controller {
  return defineController({
    name: NAME,
    primary: Source,
    inputs: { output: one(Target) },
    output: Target,
    plan: ({ spec }): Plan<typeof Target, string> =>
      spec.managementAddress === "none" ? { kind: "destroy", reason: "there is no address" } : {
        kind: "write",
        action: spec.managementAddress,
        spec: { linkId: spec.managementAddress },
      },
    act: async (source, action, { facts }) => {
      log.lines.push(
        `act ${action} ${facts.output === undefined ? "before" : "with"} output`,
      );
      await Promise.resolve();
      if (source.metadata.id === "unused") throw new Error("unreachable");
    },
    finalize: async (source, { facts }) => {
      log.lines.push(
        `finalize ${source.metadata.id} ${facts.output === undefined ? "after" : "with"} output`,
      );
      return await finalize?.();
    },
  });
}

function hasFinalizers(...finalizers: string[]) {
  return ({ metadata }: { readonly metadata: Metadata }) =>
    deepStrictEqual(metadata.finalizers, finalizers);
}

Deno.test("the engine adds the finalizer before act and removes it after output deletion and finalize", async () => {
  const log: Log = { lines: [] };
  let finalizersInAct: readonly string[] = [];
  const base = effect(log);
  if (base.shape === "collector") throw new Error("not a collector");
  await using harness = startHarness({
    ...base,
    act: async (...args) => {
      finalizersInAct = (await harness.find(Source, "a"))?.metadata.finalizers ?? [];
      await base.act?.(...args);
    },
  });
  await harness.create(Source, "a", { managementAddress: "x" });
  await harness.eventually(Target, "a");
  deepStrictEqual(finalizersInAct, [NAME]);

  await harness.teardown(Source, "a");
  await harness.eventually(Source, "a", hasFinalizers());
  await harness.eventuallyGone(Target, "a");
  deepStrictEqual(log.lines, ["act x before output", "finalize a after output"]);
});

Deno.test("the engine keeps the finalizer while finalize fails or waits", async () => {
  const log: Log = { lines: [] };
  let isResetting = true;
  let calls = 0;
  const gate = Promise.withResolvers<void>();
  await using harness = startHarness(
    effect(log, async () => {
      if (++calls === 1) throw new Error("machine does not answer");
      if (isResetting) return wait(testReason("machine is still resetting"), { retryAfterMs: 5 });
      await gate.promise;
    }),
  );
  await harness.create(Source, "a", { managementAddress: "x" });
  await harness.eventually(Target, "a");
  await harness.teardown(Source, "a");
  const seen = await harness.eventuallyWaits(
    NAME,
    "a",
    ({ reason }) => strictEqual(reason, "machine is still resetting"),
  );
  strictEqual(seen.state, "waiting");
  isResetting = false;
  const before = calls;
  await harness.eventually(Source, "a", hasFinalizers(NAME));
  gate.resolve();
  await harness.eventually(Source, "a", hasFinalizers());
  strictEqual(log.lines.filter((line) => line.startsWith("finalize")).length, before + 1);
});

Deno.test("the engine keeps the finalizer while the output has a finalizer", async () => {
  const log: Log = { lines: [] };
  await using harness = startHarness(effect(log));
  await harness.create(Source, "a", { managementAddress: "x" });
  await harness.eventually(Target, "a");
  await harness.update(Target, "a", ({ spec }) => spec, { finalizers: ["somebody"] });
  await harness.teardown(Source, "a");
  const { code, blockers } = await harness.eventuallyWaits(NAME, "a");
  strictEqual(code, "WaitingForFinalizers");
  deepStrictEqual(blockers, [{ namespace: "default", type: "Targets.test", id: "a" }]);
  await harness.eventually(Source, "a", hasFinalizers(NAME));
  deepStrictEqual(log.lines, ["act x before output"]);

  await harness.update(Target, "a", ({ spec }) => spec, { finalizers: [] });
  await harness.eventually(Source, "a", hasFinalizers());
  deepStrictEqual(log.lines, ["act x before output", "finalize a after output"]);
});

Deno.test("a destroy plan undoes the effect, and a later write plan reapplies it", async () => {
  const log: Log = { lines: [] };
  await using harness = startHarness(effect(log));
  await harness.create(Source, "a", { managementAddress: "x" });
  await harness.eventually(Target, "a");
  await harness.update(Source, "a", { managementAddress: "none" });
  await harness.eventuallyGone(Target, "a");
  await harness.eventually(Source, "a", hasFinalizers());
  await harness.update(Source, "a", { managementAddress: "y" });
  await harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, "y"));
  deepStrictEqual(log.lines, [
    "act x before output",
    "finalize a after output",
    "act y before output",
  ]);
});

Deno.test("the engine starts no work for a primary that is tearing down", async () => {
  const log: Log = { lines: [] };
  await using harness = startHarness(effect(log));
  await harness.create(Source, "a", { managementAddress: "x" }, {
    phase: "tearingDown",
    finalizers: ["somebody"],
  });
  await harness.settled();
  deepStrictEqual(log.lines, []);
  strictEqual(await harness.find(Target, "a"), undefined);
  await harness.eventually(Source, "a", hasFinalizers("somebody"));
});

Deno.test("the engine adds no finalizer to a primary that is torn down concurrently", async () => {
  const log: Log = { lines: [] };
  let isArmed = true;
  await using harness = startHarness(effect(log), {
    wrap: (state) =>
      faultyState(state, {
        before: async ({ verb, on }) => {
          if (!isArmed || verb !== "update" || on.type !== Source.type) return;
          isArmed = false;
          const core = await harness.state();
          // Another finalizer keeps the resource after the teardown.
          const stored = await core.get({ ...on, id: "a" });
          const metadata = { ...stored.metadata, finalizers: ["somebody"] };
          await core.update({ metadata, protoSpec: stored.protoSpec, yamlSpec: "" });
          await core.teardown({ ...on, id: "a" });
        },
      }),
  });
  await harness.create(Source, "a", { managementAddress: "x" });
  await harness.eventually(
    Source,
    "a",
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
  await harness.settled();
  await harness.eventually(Source, "a", hasFinalizers("somebody"));
  deepStrictEqual(log.lines, []);
});

Deno.test("a transform keeps its primary until the output is deleted, unless keepsPrimary is false", async () => {
  const declaration = {
    name: NAME,
    primary: Source,
    output: Target,
    plan: (source: Resource<typeof Source>): Plan<typeof Target> => ({
      kind: "write",
      spec: { linkId: source.spec.managementAddress },
    }),
  };
  await using keeping = startHarness(defineController(declaration));
  await keeping.create(Source, "a", {});
  await keeping.eventually(Target, "a");
  await keeping.eventually(Source, "a", hasFinalizers(NAME));
  await keeping.teardown(Source, "a");
  await keeping.eventually(Source, "a", hasFinalizers());
  await keeping.eventuallyGone(Target, "a");

  await using loose = startHarness(defineController({ ...declaration, keepsPrimary: false }));
  await loose.create(Source, "a", {});
  await loose.eventually(Target, "a");
  await loose.eventually(Source, "a", hasFinalizers());
  await loose.destroy(Source, "a");
  await loose.eventuallyGone(Target, "a");
});

Deno.test("plansTeardown runs plan for a primary that is tearing down", async () => {
  const controller = defineController({
    name: NAME,
    primary: Source,
    inputs: { extra: one(Extra) },
    output: Target,
    plansTeardown: true,
    plan: ({ metadata }, { extra }): Plan<typeof Target> => {
      if (metadata.phase === "running") return { kind: "write", spec: { linkId: "up" } };
      if (extra === undefined) return { kind: "destroy", reason: "nothing is left" };
      return {
        kind: "write",
        spec: { linkId: "going down" },
        waiting: testReason("extra still exists"),
      };
    },
  });
  await using harness = startHarness(controller);
  await harness.create(Extra, "a", {});
  await harness.create(Source, "a", {});
  await harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, "up"));
  await harness.teardown(Source, "a");
  await harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, "going down"));
  await harness.eventuallyWaits(
    NAME,
    "a",
    ({ reason }) => strictEqual(reason, "extra still exists"),
  );
  await harness.eventually(Source, "a", hasFinalizers(NAME));
  await harness.destroy(Extra, "a");
  await harness.eventuallyGone(Target, "a");
  await harness.eventually(Source, "a", hasFinalizers());
});

Deno.test("joinsTeardown starts work on a primary that another controller keeps", async () => {
  const controller = defineController({
    name: NAME,
    primary: Source,
    output: Target,
    plansTeardown: true,
    joinsTeardown: true,
    plan: ({ metadata }): Plan<typeof Target> =>
      metadata.phase === "running"
        ? { kind: "destroy", reason: "nothing to do yet" }
        : { kind: "write", spec: { linkId: "going down" } },
  });
  const keeper = defineController({
    name: "test.KeepingController",
    primary: Source,
    output: Derived,
    plansTeardown: true,
    plan: (): Plan<typeof Derived> => ({ kind: "write", spec: {} }),
  });
  await using harness = startHarness(controller, keeper);
  await harness.create(Source, "a", {});
  await harness.eventually(Source, "a", hasFinalizers(keeper.name));
  await harness.teardown(Source, "a");
  await harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, "going down"));
  await harness.eventually(Source, "a", hasFinalizers(keeper.name));
});

Deno.test("held() keeps an input alive until the effect that needs it is undone", async () => {
  const order: string[] = [];
  const controller = defineController({
    name: NAME,
    primary: Source,
    inputs: { extra: held(Extra) },
    output: Target,
    plan: (_source, { extra }): Plan<typeof Target, string> =>
      extra === undefined ? wait(testReason("extra does not exist")) : {
        kind: "write",
        action: extra.spec.lastEndpoint,
        spec: { linkId: extra.spec.lastEndpoint },
      },
    act: (_source, endpoint) => Promise.resolve(void order.push(`act ${endpoint}`)),
    finalize: (_source, { facts }) =>
      Promise.resolve(void order.push(`finalize ${facts.extra?.spec.lastEndpoint}`)),
  });
  await using harness = startHarness(controller);
  await harness.create(Source, "a", {});
  await harness.eventuallyWaits(NAME, "a");
  await harness.eventually(Source, "a", hasFinalizers());
  await harness.create(Extra, "a", { lastEndpoint: "one" });
  await harness.eventually(Target, "a");
  await harness.eventually(Extra, "a", hasFinalizers(NAME));

  await harness.teardown(Extra, "a");
  await harness.eventually(Extra, "a", hasFinalizers());
  await harness.eventuallyGone(Target, "a");
  deepStrictEqual(order, ["act one", "finalize one"]);
  await harness.destroy(Extra, "a");

  await harness.create(Extra, "a", { lastEndpoint: "two" });
  await harness.eventually(Target, "a");
  await harness.teardown(Source, "a");
  await harness.eventually(Source, "a", hasFinalizers());
  await harness.eventually(Extra, "a", hasFinalizers());
  deepStrictEqual(order, ["act one", "finalize one", "act two", "finalize two"]);
});

Deno.test("the engine releases a held input whose primary was deleted while the engine was stopped", async () => {
  const controller = defineController({
    name: NAME,
    primary: Source,
    inputs: { extra: held(Extra) },
    output: Target,
    plan: (): Plan<typeof Target> => ({ kind: "write", spec: {} }),
  });
  await using harness = startHarness(controller);
  await harness.create(Extra, "a", {});
  await harness.create(Source, "a", {});
  await harness.eventually(Target, "a");
  await harness.stop();
  await harness.update(Source, "a", ({ spec }) => spec, { finalizers: [] });
  await harness.destroy(Source, "a");
  await harness.restart();
  await harness.eventuallyGone(Target, "a");
  await harness.eventually(Extra, "a", ({ metadata }) => deepStrictEqual(metadata.finalizers, []));
});

Deno.test("a chain of controllers is torn down in reverse order", async () => {
  const order: string[] = [];
  const first = defineController({
    name: "test.FirstController",
    primary: Source,
    output: Target,
    plan: (): Plan<typeof Target> => ({ kind: "write", spec: { linkId: "x" } }),
    finalize: () => Promise.resolve(void order.push("first")),
  });
  const second = defineController({
    name: "test.SecondController",
    primary: Target,
    output: Derived,
    plan: (): Plan<typeof Derived> => ({ kind: "write", spec: { backendVersion: "x" } }),
    finalize: () => Promise.resolve(void order.push("second")),
  });
  await using harness = startHarness(first, second);
  await harness.create(Source, "a", {});
  await harness.eventually(Derived, "a");
  await harness.teardown(Source, "a");
  await harness.eventually(Source, "a", hasFinalizers());
  await harness.eventuallyGone(Derived, "a");
  await harness.eventuallyGone(Target, "a");
  deepStrictEqual(order, ["second", "first"]);
});
