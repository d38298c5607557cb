// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { createState } from "../state/core.ts";
import { openMemoryStore } from "../store/memory.ts";
import { newMetadata } from "../typed.ts";
import { StateWriter } from "./state_writer.ts";

Deno.test("added finalizers do not make a user's update stale, but other changes do", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const draft = {
    metadata: newMetadata({ namespace: "n", type: "T" }, "a"),
    protoSpec: Uint8Array.of(1),
    yamlSpec: "",
  };
  const read = await state.create(draft);
  const writer = (name: string) => new StateWriter({ state, name, onWrite() {} });
  const update = (metadata = read.metadata) =>
    state.update({ ...draft, metadata, protoSpec: Uint8Array.of(2) });
  await Promise.all(["A", "B"].map((name) => writer(name).addFinalizer(read)));
  // A client that starts a deletion decides by the finalizers that it has read.
  await rejects(update({ ...read.metadata, phase: "tearingDown" }), { code: "conflict" });
  const updated = await update();
  deepStrictEqual([updated.metadata.finalizers, updated.protoSpec[0]], [["A", "B"], 2]);

  await writer("C").addFinalizer(updated);
  await rejects(update(), { code: "conflict" });
  await writer("A").removeFinalizer(updated);
  await rejects(update(updated.metadata), { code: "conflict" });
});

Deno.test("an output is deleted in one write, unless a finalizer was added since it was read", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const metadata = newMetadata({ namespace: "n", type: "T" }, "a");
  const draft = { metadata, protoSpec: Uint8Array.of(1), yamlSpec: "" };
  let writes = 0;
  const writer = new StateWriter({ state, name: "Owner", onWrite: () => writes++ });
  const isGone = await writer.remove(await state.create(draft, { owner: "Owner" }));
  deepStrictEqual([isGone, state.peek(metadata), writes], [true, undefined, 1]);

  const read = await state.create(draft, { owner: "Owner" });
  await writer.addFinalizer(read);
  deepStrictEqual([await writer.remove(read), state.peek(metadata)?.metadata.phase], [
    false,
    "tearingDown",
  ]);
});
