// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests the values that declared inputs pass to a plan, and which changes run the plan again. */

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { nextTick } from "../../base/tick.ts";
import { type Controller, defineController } from "../controller.ts";
import type { Plan } from "../plan.ts";
import {
  derived,
  every,
  expected,
  type FactsOf,
  first,
  follow,
  group,
  held,
  lookup,
  many,
  one,
  outside,
  parent,
  quiet,
  readInputs,
  siblings,
  unread,
} from "../inputs.ts";
import { startHarness } from "../testing.ts";
import { Derived, Extra, PARENT, Source, Target } from "./testing_types.ts";

const INPUTS = {
  same: one(Extra),
  parent: parent(Derived, PARENT),
  children: many(Extra, PARENT),
  siblings: siblings(Source, PARENT),
  all: quiet(every(Derived)),
} as const;

/** A controller that records the facts that each plan received. */
function recorder(seen: Map<string, unknown>): Controller {
  return defineController({
    name: "test.InputsController",
    primary: Source,
    inputs: INPUTS,
    output: Target,
    plan: ({ metadata: { id } }, facts: FactsOf<typeof INPUTS>): Plan<typeof Target> => {
      seen.set(id, {
        same: facts.same?.spec.lastEndpoint,
        parent: facts.parent?.spec.backendVersion,
        children: facts.children.map(({ metadata }) => metadata.id),
        siblings: facts.siblings.map(({ metadata }) => metadata.id),
        all: facts.all.length,
      });
      return { kind: "write", spec: {} };
    },
  });
}

Deno.test("inputs are read for each plan, and their changes requeue the primaries", async () => {
  const seen = new Map<string, unknown>();
  await using harness = startHarness(recorder(seen));
  await harness.create(Source, "a", {}, { labels: { [PARENT]: "p" } });
  await harness.create(Source, "b", {}, { labels: { [PARENT]: "p" } });
  await harness.create(Extra, "a", { lastEndpoint: "x" });
  await harness.create(Extra, "child", {}, { labels: { [PARENT]: "a" } });
  await harness.create(Derived, "p", { backendVersion: "1" });
  await harness.settled();
  const siblings = ["a", "b"];
  deepStrictEqual(seen.get("a"), { same: "x", parent: "1", children: ["child"], siblings, all: 1 });
  deepStrictEqual(seen.get("b"), {
    same: undefined,
    parent: "1",
    children: [],
    siblings,
    all: 1,
  });
  seen.clear();
  await harness.create(Derived, "q", {});
  await harness.settled();
  strictEqual(seen.size, 0, "a quiet input wakes nobody");
});

Deno.test("every change of an expected input requeues, except a creation that matches the output", async () => {
  const seen: string[] = [];
  await using harness = startHarness(defineController({
    name: "test.ExpectedController",
    primary: Source,
    inputs: {
      extra: expected(
        Extra,
        Target,
        (spec, { metadata }) => spec.lastEndpoint === metadata.labels.at,
      ),
    },
    output: Target,
    plan: ({ metadata: { id } }, { extra }): Plan<typeof Target> => {
      seen.push(`${id} ${extra?.spec.lastEndpoint}`);
      return { kind: "write", spec: {}, labels: { at: "x" } };
    },
  }));
  for (const id of ["a", "b"]) await harness.create(Source, id, {});
  await harness.settled();
  seen.length = 0;
  await harness.create(Extra, "a", { lastEndpoint: "x" });
  await harness.create(Extra, "b", { lastEndpoint: "y" });
  await harness.settled();
  deepStrictEqual(seen.splice(0), ["b y"]);
  await harness.update(Extra, "b", { lastEndpoint: "x" });
  await harness.settled();
  deepStrictEqual(seen.splice(0), ["b x"]);
  await harness.destroy(Extra, "a");
  await harness.settled();
  deepStrictEqual(seen, ["a undefined"]);
});

Deno.test("gather() gets the inputs, and adds to the facts", async () => {
  const controller = defineController({
    name: "test.GatherController",
    primary: Source,
    inputs: { extra: held(Extra) },
    output: Target,
    gather: async ({ metadata: { id } }, reader, { inputs: { extra } }) => ({
      again: (await reader.find(Extra, id))?.spec.lastEndpoint === extra?.spec.lastEndpoint,
    }),
    plan: (_source, { extra, again }): Plan<typeof Target> => ({
      kind: "write",
      spec: { linkId: `${extra?.spec.lastEndpoint} ${again}` },
    }),
  });
  await using harness = startHarness(controller);
  await harness.create(Extra, "a", { lastEndpoint: "x" });
  await harness.create(Source, "a", {});
  await harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, "x true"));
  const extra = await harness.find(Extra, "a");
  deepStrictEqual(extra?.metadata.finalizers, ["test.GatherController"]);
});

Deno.test("a composite input requeues when one of its parts changes, and each part is watched once", async () => {
  const controller = defineController({
    name: "test.DerivedController",
    primary: Source,
    inputs: {
      text: derived(
        {
          extra: one(Extra),
          next: follow(one(Extra), Derived, (extra) => extra?.spec.lastEndpoint),
          child: first(many(Extra, PARENT)),
          upper: outside((id) => id.toUpperCase()),
        },
        ({ extra, next, child, upper }) =>
          [upper, extra?.spec.lastEndpoint, next?.spec.backendVersion, child?.metadata.id].join(),
      ),
    },
    output: Target,
    plan: (_source, { text }): Plan<typeof Target> => ({ kind: "write", spec: { linkId: text } }),
  });
  deepStrictEqual(controller.mapped.map(({ rule }) => rule.kind), ["sameId", "none", "byLabel"]);
  await using harness = startHarness(controller);
  const shows = (text: string) =>
    harness.eventually(Target, "a", ({ spec }) => strictEqual(spec.linkId, text));
  await harness.create(Derived, "d", { backendVersion: "1" });
  await harness.create(Source, "a", {});
  await shows("A,,,");
  await harness.create(Extra, "a", { lastEndpoint: "d" });
  await shows("A,d,1,");
  await harness.create(Extra, "c", {}, { labels: { [PARENT]: "a" } });
  await shows("A,d,1,c");
});

Deno.test("readInputs() starts nested reads in the same tick and skips unread inputs", async () => {
  const asked: string[] = [];
  const refuse = () => Promise.reject(new Error("Nothing else is to be read"));
  const inputs = {
    nested: group({ deeper: group({ extra: one(Extra) }) }),
    above: parent(Derived, PARENT),
    all: unread(every(Source)),
    others: lookup(Target),
  };
  const reading = readInputs(inputs, { metadata: { id: "a", labels: { [PARENT]: "p" } } }, {
    find: (_type, id) => Promise.resolve(void asked.push(id)),
    get: refuse,
    list: refuse,
  });
  deepStrictEqual(asked, ["a", "p"]);
  // @ts-expect-error: An unread input produces no fact.
  strictEqual((await reading).all, undefined);
});

Deno.test("readInputs() rejects once if one input throws and another rejects later", async () => {
  const refuse = () => Promise.reject(new Error("later"));
  const inputs = {
    all: every(Source),
    broken: derived({}, () => {
      throw new Error("at once");
    }),
  };
  const reader = { find: refuse, get: refuse, list: refuse };
  const primary = { metadata: { id: "a", labels: {} } };
  await rejects(async () => await readInputs(inputs, primary, reader), /at once/);
  // An unhandled rejection would fail the test here.
  await nextTick();
});
