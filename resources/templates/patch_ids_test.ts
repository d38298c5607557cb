// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { seeds } from "../../lib/base/testing_seed.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import type { ChangeSet } from "./change_set.ts";
import { CLUSTER, CONTROL_PLANE, load, TestState } from "./testing.ts";

/** A name that starts with a digit is an `idOverride`. */
function templateOf(names: readonly string[]): string {
  const items = names.map((name) =>
    `{name: ${name}, ${/^\d/.test(name) ? `idOverride: ${name}, ` : ""}` +
    "inline: {machine: {certSANs: [a.example.org]}}}"
  );
  return `${CLUSTER}patches: [${items}]\n${CONTROL_PLANE}`;
}

function patchChanges({ changes }: ChangeSet): string[] {
  return changes.flatMap(({ verb, resource: { metadata: { type, id } } }) =>
    type === ConfigPatch.type ? `${verb} ${id}` : []
  );
}

/** The names of the patches, in the order in which a machine gets them. */
function orderOf(resources: Iterable<{ metadata: ChangeSet["resources"][0]["metadata"] }>) {
  return [...resources].map(({ metadata }) => metadata)
    .filter(({ type }) => type === ConfigPatch.type)
    .sort((a, b) => a.id < b.id ? -1 : 1).map(({ annotations }) => annotations.name);
}

Deno.test("inserting or removing a patch changes only that patch", async () => {
  const state = new TestState();
  const sync = async (names: string) => patchChanges(await state.sync(templateOf([...names])));
  await sync("ab");
  deepStrictEqual(await sync("xab"), ["create 199.5-cluster-c-x"]);
  deepStrictEqual(await sync("xayb"), ["create 200.5-cluster-c-y"]);
  deepStrictEqual(await sync("xaybz"), ["create 204-cluster-c-z"]);
  deepStrictEqual(await sync("xybz"), ["delete 200-cluster-c-a"]);
  deepStrictEqual(await sync("bz"), ["delete 199.5-cluster-c-x", "delete 200.5-cluster-c-y"]);
  deepStrictEqual((await state.plan(templateOf([..."bz"]))).changes, []);
});

Deno.test("patches are numbered anew when their neighbors leave no room", async () => {
  const [state, names] = [new TestState(), ["a"]];
  for (let count = 0; count < 40; count++) {
    names.splice(1, 0, `p${count}`);
    await state.sync(templateOf(names));
    deepStrictEqual(orderOf(state.resources.values()), names);
  }
});

Deno.test("after any edits, patches apply in the order of a new cluster's", async () => {
  for (const seed of seeds(10, 200)) {
    const random = seededRandom(seed);
    const below = (count: number): number => Math.floor(random() * count);
    const [state, names] = [new TestState(), ["a", "b"]];
    await state.sync(templateOf(names));
    for (let step = 0; step < 12; step++) {
      const removed = random() < 0.4 ? names.splice(below(names.length), 1) : [];
      const fresh = [`p${step}`, `p${step}`, "a", `${199 + below(6)}-own${step}`][below(4)] ?? "";
      const added = removed.length === 0 ? [fresh] : removed.slice(below(2));
      names.splice(below(names.length + 1), 0, ...added);
      const [text, about] = [templateOf(names), `BATUTA_SEED=${seed}: ${names}`];
      const changes = patchChanges(await state.sync(text));
      const { resources } = await load(text);
      deepStrictEqual(orderOf(state.resources.values()), orderOf(resources), about);
      deepStrictEqual((await state.plan(text)).changes, [], about);
      const isPlain = ![...names, ...removed].some((name) => /^\d/.test(name));
      ok(!isPlain || changes.length <= removed.length + added.length, `${about}: ${changes}`);
    }
  }
});
