// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { managerNameOf } from "../../../resources/git_sources/managed.ts";
import {
  findConflicts,
  findLostDefinitions,
  findRemoved,
  type Managed,
  refOfManaged,
} from "./ownership.ts";

const OURS = managerNameOf("ours");

function defined(id: string, file = `${id}.yaml`) {
  return { type: MachineClass.type, id, file, line: 3 };
}

function saveResult(state: StateCore, id: string, spec: { inventory: Managed[] }): Promise<void> {
  return putResource(state, GitSourceStatus, { id, spec });
}

/** A state with machine classes, given as the value of their annotation by ID. */
async function stateWith(
  cleanup: AsyncDisposableStack,
  managers: Readonly<Record<string, string | undefined>>,
): Promise<StateCore> {
  const state = cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
  for (const [id, manager] of Object.entries(managers)) {
    const annotations = { note: "kept", ...manager && { [ANNOTATION_MANAGED_BY_GITOPS]: manager } };
    await putResource(state, MachineClass, { id, spec: { matchLabels: [id] }, annotations });
  }
  return state;
}

Deno.test("a source deletes only what is in its inventory and also has its annotation", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await stateWith(cleanup, {
    removed: OURS,
    stays: OURS,
    forged: OURS,
    leaving: OURS,
    released: undefined,
    taken: managerNameOf("other"),
  });
  await state.teardown(refOfManaged(defined("leaving")));
  const inventory = ["removed", "stays", "leaving", "released", "taken", "gone"];
  await saveResult(state, "ours", { inventory: inventory.map((id) => defined(id)) });
  const removed = (name: string) =>
    findRemoved(state, name, [defined("stays", "moved.yaml")]).map(({ id }) => id);
  deepStrictEqual(removed("ours"), ["removed"]);
  deepStrictEqual(removed("other"), []);
});

Deno.test("a definition conflicts with another source's inventory, and with another tool", async () => {
  await using cleanup = new AsyncDisposableStack();
  const managers = { own: OURS, free: undefined, stale: managerNameOf("deleted"), tool: "flux" };
  const state = await stateWith(cleanup, managers);
  await saveResult(state, "ours", { inventory: [defined("own")] });
  await saveResult(state, "other", { inventory: [defined("theirs")] });
  const definitions = [...Object.keys(managers), "theirs", "new"].map((id) => defined(id));
  deepStrictEqual([...findConflicts(state, "ours", definitions).values()], [
    `MachineClass tool is managed by "flux", as its annotation ${ANNOTATION_MANAGED_BY_GITOPS} says`,
    'MachineClass theirs is managed by the git source "other"',
  ]);
  await saveResult(state, "other", { inventory: [defined("own")] });
  deepStrictEqual(
    ["ours", "other"].map((name) => findConflicts(state, name, [defined("own")]).size),
    [0, 1],
    "of two sources that list a resource, the annotation decides",
  );
});

Deno.test("an emptied file is a mistake; a deleted file or document is a deletion", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await stateWith(cleanup, { emptied: OURS, deleted: OURS, a: OURS, b: OURS });
  const [a, b] = [defined("a", "two.yaml"), defined("b", "two.yaml")];
  await saveResult(state, "ours", { inventory: [defined("emptied"), defined("deleted"), a, b] });
  const lost = findLostDefinitions(state, "ours", [a], new Set(["emptied.yaml", "two.yaml"]));
  deepStrictEqual(lost.map(({ file }) => file), ["emptied.yaml"]);
});
