// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { createState } from "../state/core.ts";
import { openMemoryStore } from "../store/memory.ts";
import { newMetadata } from "../typed.ts";
import { StaleRead } from "./failures.ts";
import { Finalizers } from "./finalizers.ts";
import { StateWriter } from "./state_writer.ts";

Deno.test("added finalizers do not make a user's update stale, but other changes do", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const draft = {
    metadata: newMetadata({ namespace: "n", type: "T" }, "a"),
    protoSpec: Uint8Array.of(1),
    yamlSpec: "",
  };
  const read = await state.create(draft);
  const finalizers = new Finalizers(state);
  const writer = (name: string) => new StateWriter({ state, name, finalizers, onWrite() {} });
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

async function createOutput() {
  const state = createState({ store: openMemoryStore() }, []);
  const metadata = newMetadata({ namespace: "n", type: "T" }, "a");
  const draft = { metadata, protoSpec: Uint8Array.of(1), yamlSpec: "" };
  const finalizers = new Finalizers(state);
  const writes: string[] = [];
  return {
    read: await state.create(draft, { owner: "Owner" }),
    writes,
    stored: () => state.peek(metadata)?.metadata,
    writer: (name: string) =>
      new StateWriter({ state, name, finalizers, onWrite: () => writes.push(name) }),
  };
}

Deno.test("concurrent edits of finalizers share a write, and none is added in a teardown", async () => {
  const { read, stored, writer } = await createOutput();
  await Promise.all(["A", "B", "C"].map((name) => writer(name).addFinalizer(read)));
  deepStrictEqual([stored()?.finalizers, stored()?.version], [["A", "B", "C"], 2]);
  // The owner has not seen the finalizers.
  strictEqual(await writer("Owner").remove(read), false);
  strictEqual(stored()?.phase, "tearingDown");
  await Promise.all([
    writer("A").removeFinalizer(read),
    rejects(writer("D").addFinalizer(read), StaleRead),
    writer("C").removeFinalizer(read),
  ]);
  deepStrictEqual([stored()?.finalizers, stored()?.version], [["B"], 4]);
});

Deno.test("an output without finalizers is deleted in one write", async () => {
  const { read, stored, writer, writes } = await createOutput();
  strictEqual(await writer("Owner").remove(read), true);
  deepStrictEqual([stored(), writes], [undefined, ["Owner"]]);
});
