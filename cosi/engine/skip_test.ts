// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { defineController, type OneToOne } from "../controller.ts";
import { byValue, derived, type FactsOf, many, one, quiet } from "../inputs.ts";
import { type Harness, startHarness } from "../testing.ts";
import { noMetrics } from "./metrics.ts";
import { Derived, Extra, PARENT, Source, Target } from "./testing_types.ts";

const NAME = "test.CopyController";
const INPUTS = {
  extras: many(Extra, PARENT),
  silent: quiet(one(Derived)),
  computed: byValue(derived({ all: many(Extra, PARENT) }, ({ all }) => ({
    length: all[0]?.spec.lastEndpoint.length,
    text: all[0]?.spec.lastEndpoint,
  }))),
  current: one(Target),
};
const labels = { [PARENT]: "a" };

type Declaration = OneToOne<typeof Source, typeof INPUTS, typeof Target, object, string>;

interface Site extends AsyncDisposable {
  readonly harness: Harness;
  /** Makes a change, and returns the causes of the reconciles that it starts. */
  causesOf(change: Promise<void>): Promise<string[]>;
  /** Changes a field that no plan reads. */
  touch(): Promise<string[]>;
  text(): Promise<string | undefined>;
}

/** Runs a controller that writes the text of `textOf`, until it has seen its own output. */
async function start(
  textOf: (facts: FactsOf<typeof INPUTS>) => unknown,
  overrides: Partial<Declaration> = {},
  verifiesSkips = false,
): Promise<Site> {
  const causes: string[] = [];
  const declaration: Declaration = {
    name: NAME,
    primary: Source,
    inputs: INPUTS,
    output: Target,
    plan: (_source, facts) => ({ kind: "write", spec: { linkId: String(textOf(facts)) } }),
    ...overrides,
  };
  const harness = startHarness(defineController(declaration), {
    verifiesSkips,
    metrics: { ...noMetrics, countCause: (_controller, cause) => void causes.push(cause) },
  });
  const causesOf: Site["causesOf"] = async (change) => {
    await change;
    await harness.settled();
    return causes.splice(0);
  };
  const touch: Site["touch"] = () =>
    causesOf(harness.update(Source, "a", ({ spec }) => ({ connected: !spec.connected })));
  await harness.create(Extra, "x", { lastEndpoint: "first" }, { labels });
  await causesOf(harness.create(Source, "a", {}));
  await touch();
  return {
    harness,
    causesOf,
    touch,
    text: async () => (await harness.find(Target, "a"))?.spec.linkId,
    [Symbol.asyncDispose]: () => harness[Symbol.asyncDispose](),
  };
}

Deno.test("only a change of a field that the plan has read starts a reconcile", async () => {
  await using site = await start(({ extras }) => extras.map(({ spec }) => spec.lastEndpoint));
  const { harness, causesOf } = site;
  deepStrictEqual(await site.touch(), []);
  const unread = { lastEndpoint: "first", connected: true };
  const marks = { labels: { ...labels, other: "" }, annotations: { other: "" } };
  deepStrictEqual(await causesOf(harness.update(Extra, "x", unread, marks)), []);
  deepStrictEqual(await causesOf(harness.update(Extra, "x", { lastEndpoint: "b" })), [Extra.type]);
  strictEqual(await site.text(), "b");
});

Deno.test("a byValue input has changed only if the used part of its value has", async () => {
  await using site = await start(({ computed }) => computed.length);
  const { harness, causesOf } = site;
  deepStrictEqual(await causesOf(harness.update(Extra, "x", { lastEndpoint: "other" })), []);
  await causesOf(harness.update(Extra, "x", { lastEndpoint: "longer" }));
  strictEqual(await site.text(), "6");
});

Deno.test("a resource that enters or leaves a list is a change", async () => {
  await using site = await start(({ extras }) => extras.length);
  await site.causesOf(site.harness.create(Extra, "y", {}, { labels }));
  strictEqual(await site.text(), "2");
  await site.causesOf(site.harness.update(Extra, "x", {}, { labels: {} }));
  strictEqual(await site.text(), "1");
});

Deno.test("a label or an annotation counts as read although it was absent", async () => {
  await using site = await start(({ extras }) =>
    extras.map(({ metadata }) => ["new" in metadata.labels, metadata.annotations.new])
  );
  await site.causesOf(site.harness.update(Extra, "x", {}, { labels: { ...labels, new: "" } }));
  strictEqual(await site.text(), "true,");
  await site.causesOf(site.harness.update(Extra, "x", {}, { annotations: { new: "1" } }));
  strictEqual(await site.text(), "true,1");
});

Deno.test("labels that a plan passes on count as read completely", async () => {
  await using site = await start(String, {
    plan: ({ metadata: { labels } }) => ({ kind: "write", labels, spec: {} }),
  });
  await site.causesOf(site.harness.update(Source, "a", {}, { labels }));
  deepStrictEqual((await site.harness.find(Target, "a"))?.metadata.labels, labels);
});

Deno.test("any trigger picks up a changed quiet input", async () => {
  await using site = await start(({ silent }) => silent?.spec.backendVersion);
  await site.causesOf(site.harness.create(Derived, "a", { backendVersion: "new" }));
  await site.touch();
  strictEqual(await site.text(), "new");
});

Deno.test("any trigger continues a plan that depends on its own output", async () => {
  await using site = await start(({ current }) => `${current?.spec.linkId ?? ""}x`);
  const before = await site.text();
  await site.touch();
  strictEqual(await site.text(), `${before}x`);
});

Deno.test("a lost output or finalizer is restored although no input has changed", async () => {
  await using site = await start(() => "same", { inputs: {} as typeof INPUTS });
  const { harness, causesOf } = site;
  for (const remove of ["destroy", "teardown"] as const) {
    await causesOf(harness[remove](Target, "a"));
    strictEqual((await harness.find(Target, "a"))?.metadata.phase, "running");
  }
  await causesOf(harness.update(Source, "a", { managementAddress: "new" }, { finalizers: [] }));
  deepStrictEqual((await harness.find(Source, "a"))?.metadata.finalizers, [NAME]);
});

Deno.test("nothing is skipped after an action or a retry, or by default with gather", async () => {
  const cases: Partial<Declaration>[] = [
    { plan: () => ({ kind: "write", spec: {}, action: "go" }), act: () => Promise.resolve() },
    { plan: () => ({ kind: "write", spec: {}, retryAfterMs: 3_600_000 }) },
    { gather: () => Promise.resolve({}) },
  ];
  for (const overrides of cases) {
    await using site = await start(() => "same", overrides);
    deepStrictEqual(await site.touch(), [Source.type]);
  }
});

Deno.test("an external trigger is never skipped", async () => {
  let value = "old";
  let wake = (_id: string): void => {};
  await using site = await start(() => value, { listen: (given) => void (wake = given) });
  value = "new";
  deepStrictEqual(await site.causesOf(Promise.resolve(wake("a"))), ["external"]);
  strictEqual(await site.text(), "new");
});

Deno.test("the verification of skips reports a plan with an undeclared dependency", async () => {
  await rejects(async () => {
    let value = "old";
    await using site = await start(() => value, {}, true);
    value = "new";
    await site.touch();
  }, /has a new plan for "a" without a changed input/);
});
