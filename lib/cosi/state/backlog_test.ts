// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { codeOf } from "../../base/errors.ts";
import { openMemoryStore } from "../store/memory.ts";
import { selectionOf } from "../typed.ts";
import { changed, draft, KIND, ref } from "./conformance.ts";
import { createState, type StateCore } from "./core.ts";
import type { StateEvent } from "./state.ts";

function smallState(backlogBytes: number): StateCore {
  return createState({ store: openMemoryStore(), history: { events: 1 }, backlogBytes }, []);
}

function told(events: readonly StateEvent[] = []): string[] {
  return events.map(({ type, resource: { metadata }, old }) =>
    `${type} ${metadata.id} ${old?.metadata.version ?? ""}>${metadata.version}`
  );
}

async function update(state: StateCore, id: string, times: number): Promise<void> {
  for (let i = 0; i < times; i++) await state.update(changed(await state.get(ref(id))));
}

Deno.test("a slow watch gets the latest change of each resource, and no bookmark resumes with a gap", async () => {
  const state = smallState(10_000);
  for (const id of ["kept", "gone", "again"]) await state.create(draft(id));
  const watch = await state.openKindWatch(KIND, {});
  const single = state.openWatch(ref("kept"), {});
  single.take();
  for (const id of ["new", "brief"]) await state.create(draft(id));
  for (const id of ["kept", "gone", "again", "new", "brief"]) await update(state, id, 99);
  for (const id of ["gone", "again", "brief"]) await state.destroy(ref(id));
  for (const id of ["again", "last"]) await state.create(draft(id));
  const events = watch.take() ?? [];
  deepStrictEqual(told(events), [
    "updated kept 1>100",
    "created new >100",
    "destroyed gone >100",
    "destroyed again >100",
    "created again >1",
    "created last >1",
  ]);
  deepStrictEqual(told(single.take()), ["updated kept 1>100"]);
  for (const [index, { bookmark }] of events.entries()) {
    ok(bookmark);
    await state.openKindWatch(KIND, { startFromBookmark: bookmark }).then(
      (resumed) => deepStrictEqual(told(resumed.take()), told(events.slice(index + 1))),
      (error) => strictEqual(codeOf(error), "failedPrecondition"),
    );
  }
  await state.close();
});

Deno.test("a slow watch with a filter sees resources enter and leave", async () => {
  const state = smallState(10_000);
  const label = async (id: string, side: string): Promise<void> => {
    const next = changed(await state.get(ref(id)));
    await state.update({ ...next, metadata: { ...next.metadata, labels: { side } } });
  };
  for (const id of ["a", "b"]) await state.create(draft(id));
  await label("a", "in");
  const watch = await state.openKindWatch(KIND, selectionOf({ side: "in" }));
  for (const side of ["out", "in", "out"]) await label("a", side);
  for (const side of ["in", "out", "in"]) await label("b", side);
  await state.create(draft("other"));
  deepStrictEqual(told(watch.take()), ["destroyed a >3", "created b >4"]);
  await state.close();
});

Deno.test("a backlog fails when it exceeds the budget, and releases its bytes whenever its watch ends", async () => {
  const state = smallState(10_000);
  let number = 0;
  const miss = async (count: number) => {
    const watch = await state.openKindWatch(KIND, {});
    for (let i = 0; i < count; i++) await state.create(draft(`${number++}`));
    return watch;
  };
  for (let round = 0; round < 3; round++) {
    deepStrictEqual((await miss(30)).take()?.map(({ type }) => type), ["errored"]);
    (await miss(10)).close();
    const watch = await miss(10);
    strictEqual(watch.take()?.length, 10);
    watch.close();
  }
  await state.close();
});
