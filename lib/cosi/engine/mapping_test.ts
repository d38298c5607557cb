// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests which resource changes requeue which items. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { type Controller, defineController } from "../controller.ts";
import {
  every,
  type Input,
  lookup,
  many,
  narrowedMany,
  one,
  parent,
  partitioned,
  siblings,
} from "../inputs.ts";
import type { Plan } from "../plan.ts";
import type { Resource, ResourceType } from "../resource.ts";
import { type Harness, startHarness } from "../testing.ts";
import { Derived, Extra, PARENT, Source, Target } from "./testing_types.ts";
import { putResource } from "../typed.ts";

/** A controller that records the IDs of the items that it reconciles. */
function recorder(looks: string[], input: Input<typeof Extra>): Controller {
  return defineController({
    name: "test.LookController",
    primary: Source,
    inputs: { input },
    output: Target,
    plan: ({ metadata }): Plan<typeof Target> => {
      looks.push(metadata.id);
      return { kind: "write", spec: {} };
    },
  });
}

/** Returns the IDs of the items that the controller reconciles after `change`. */
async function looksAt(
  harness: Harness,
  looks: string[],
  change: () => Promise<void>,
): Promise<string[]> {
  await harness.settled();
  looks.length = 0;
  await change();
  await harness.settled();
  return [...looks].sort();
}

async function withSources(harness: Harness): Promise<void> {
  await harness.create(Source, "a", {}, { labels: { [PARENT]: "p" } });
  await harness.create(Source, "b", {}, { labels: { [PARENT]: "p" } });
  await harness.create(Source, "c", {}, { labels: { [PARENT]: "q" } });
  await harness.create(Source, "p", {});
}

Deno.test("one() requeues the primary with the same ID", async () => {
  const looks: string[] = [];
  await using harness = startHarness(recorder(looks, one(Extra)));
  await withSources(harness);
  deepStrictEqual(await looksAt(harness, looks, () => harness.create(Extra, "a", {})), ["a"]);
  deepStrictEqual(
    await looksAt(harness, looks, () => harness.update(Extra, "a", { lastEndpoint: "x" })),
    ["a"],
  );
  deepStrictEqual(await looksAt(harness, looks, () => harness.destroy(Extra, "a")), ["a"]);
});

Deno.test("many() requeues the parent, and also the previous parent of a moved child", async () => {
  const looks: string[] = [];
  await using harness = startHarness(recorder(looks, many(Extra, PARENT)));
  await withSources(harness);
  deepStrictEqual(
    await looksAt(
      harness,
      looks,
      () => harness.create(Extra, "x", {}, { labels: { [PARENT]: "a" } }),
    ),
    ["a"],
  );
  deepStrictEqual(
    await looksAt(
      harness,
      looks,
      () => harness.update(Extra, "x", {}, { labels: { [PARENT]: "b" } }),
    ),
    ["a", "b"],
  );
  deepStrictEqual(await looksAt(harness, looks, () => harness.create(Extra, "a", {})), []);
});

Deno.test("siblings() requeues the primaries with the same label value", async () => {
  const looks: string[] = [];
  await using harness = startHarness(recorder(looks, siblings(Extra, PARENT)));
  await withSources(harness);
  const change = () => harness.create(Extra, "x", {}, { labels: { [PARENT]: "p" } });
  deepStrictEqual(await looksAt(harness, looks, change), ["a", "b"]);
});

Deno.test("parent() requeues the children of a parent", async () => {
  const looks: string[] = [];
  await using harness = startHarness(recorder(looks, parent(Extra, PARENT)));
  await withSources(harness);
  deepStrictEqual(await looksAt(harness, looks, () => harness.create(Extra, "p", {})), ["a", "b"]);
});

Deno.test("every() requeues every primary, and lookup() requeues none", async () => {
  const looks: string[] = [];
  await using all = startHarness(recorder(looks, every(Extra)));
  await withSources(all);
  deepStrictEqual(
    await looksAt(all, looks, () => all.create(Extra, "x", {})),
    ["a", "b", "c", "p"],
  );
  await using none = startHarness(recorder(looks, lookup(Extra)));
  await withSources(none);
  deepStrictEqual(await looksAt(none, looks, () => none.create(Extra, "a", {})), []);
});

Deno.test("a finalizer change on a running resource requeues nothing", async () => {
  const looks: string[] = [];
  await using harness = startHarness(recorder(looks, one(Extra)));
  await withSources(harness);
  await harness.create(Extra, "a", {});
  const hold = () => harness.update(Extra, "a", ({ spec }) => spec, { finalizers: ["x"] });
  deepStrictEqual(await looksAt(harness, looks, hold), []);
  const holdPrimary = () =>
    harness.update(Source, "a", ({ spec }) => spec, { finalizers: ["test.LookController", "x"] });
  deepStrictEqual(await looksAt(harness, looks, holdPrimary), []);
  const touch = () => harness.update(Source, "a", ({ spec }) => spec, { annotations: { a: "b" } });
  deepStrictEqual(await looksAt(harness, looks, touch), ["a"]);
});

Deno.test("a controller's writes requeue only the controllers that read the output", async () => {
  const looks: string[] = [];
  const reads: string[] = [];
  const reader = defineController({
    name: "test.ReadController",
    primary: Target,
    output: Derived,
    plan: ({ metadata }): Plan<typeof Derived> => {
      reads.push(metadata.id);
      return { kind: "write", spec: {} };
    },
  });
  await using harness = startHarness(recorder(looks, one(Extra)), reader);
  await harness.create(Source, "a", {});
  await harness.eventually(Derived, "a");
  await harness.settled();
  deepStrictEqual(looks, ["a"]);
  deepStrictEqual(reads, ["a"]);
});

Deno.test("many() aggregates the children into one status of their parent", async () => {
  const status = defineController({
    name: "test.CountController",
    primary: Source,
    inputs: { children: many(Extra, PARENT) },
    output: Target,
    plan: (_source, { children }): Plan<typeof Target> => {
      const ready = children.filter(({ spec }) => spec.connected).length;
      return { kind: "write", spec: { linkId: `${ready}/${children.length}` } };
    },
  });
  await using harness = startHarness(status);
  await harness.create(Source, "p", {});
  const is = (text: string) => ({ spec }: Resource<typeof Target>) =>
    strictEqual(spec.linkId, text);
  await harness.eventually(Target, "p", is("0/0"));
  const labels = { [PARENT]: "p" };
  await harness.create(Extra, "x", { connected: true }, { labels });
  await harness.create(Extra, "y", {}, { labels });
  await harness.create(Extra, "z", {}, { labels: { [PARENT]: "q" } });
  await harness.eventually(Target, "p", is("1/2"));
  await harness.update(Extra, "y", { connected: true });
  await harness.eventually(Target, "p", is("2/2"));
  await harness.destroy(Extra, "x");
  await harness.eventually(Target, "p", is("1/1"));
});

Deno.test("a reader rejects at run time an undeclared type that the compiler cannot detect", async () => {
  const Twin: ResourceType<typeof Extra.schema, typeof Extra.type> = {
    ...Extra,
    namespace: "elsewhere",
  };
  const controller = defineController({
    name: "test.TwinController",
    primary: Source,
    inputs: { extra: one(Extra) },
    output: Target,
    gather: async ({ metadata }, reader) => ({ twin: await reader.find(Twin, metadata.id) }),
    plan: (): Plan<typeof Target> => ({ kind: "write", spec: {} }),
  });
  await using harness = startHarness(controller);
  await harness.create(Source, "a", {});
  const { state, reason } = await harness.eventuallyWaits("test.TwinController", "a");
  strictEqual(state, "stopped");
  ok(reason.includes('Cannot read "Extras.test"'), reason);
});

Deno.test("partitioned() requeues only the primaries whose parts have changed", async () => {
  const looks: string[] = [];
  // The text has the form `SHARED;ID=VALUE;ID=VALUE`.
  const input = partitioned(Extra, PARENT, (spec) => {
    const [shared, ...own] = (spec?.lastEndpoint ?? "").split(";");
    return { shared, own: own.map((pair) => [pair.charAt(0), pair] as const) };
  });
  await using harness = startHarness(recorder(looks, input));
  await withSources(harness);
  const after = (change: () => Promise<void>) => looksAt(harness, looks, change);
  const update = (lastEndpoint: string) => () => harness.update(Extra, "p", { lastEndpoint });
  deepStrictEqual(await after(() => harness.create(Extra, "p", { lastEndpoint: ";a=1" })), ["a"]);
  deepStrictEqual(await after(update(";a=1;b=1")), ["b"]);
  deepStrictEqual(await after(update(";b=1;a=1")), []);
  deepStrictEqual(await after(update(";b=1;a=2;a=1")), ["a"]);
  deepStrictEqual(await after(update("x;b=1")), ["a", "b"]);
  deepStrictEqual(await after(update(";b=1")), ["a", "b"]);
  deepStrictEqual(await after(() => harness.destroy(Extra, "p")), ["b"]);
});

Deno.test("narrowedMany() ignores other parts, but not a child that moves", async () => {
  const looks: string[] = [];
  const input = narrowedMany(Extra, PARENT, (spec) => spec?.lastEndpoint.length);
  await using harness = startHarness(recorder(looks, input));
  await withSources(harness);
  const state = await harness.state();
  const put = (lastEndpoint: string, owner: string) =>
    looksAt(
      harness,
      looks,
      () =>
        putResource(state, Extra, { id: "x", spec: { lastEndpoint }, labels: { [PARENT]: owner } }),
    );
  deepStrictEqual(await put("1", "a"), ["a"]);
  deepStrictEqual(await put("2", "a"), []);
  deepStrictEqual(await put("2", "b"), ["a", "b"]);
});
