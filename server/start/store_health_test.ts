// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { Registry } from "prom-client";
import { earliestMs } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { createWrongClock } from "../../lib/base/testing_wrong_clock.ts";
import { draft, KIND } from "../../lib/cosi/state/conformance.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { keepClockCheckpoint } from "./clock_checkpoint.ts";
import { reportWritability, watchStore } from "./store_health.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { putResource } from "../../lib/cosi/typed.ts";
import { ClockCheckpoint } from "../../resources/system/server.ts";

Deno.test("watchStore() reports the current health first and then every change", async () => {
  const failures: Error[] = [];
  const inner = openMemoryStore();
  const { store, backend } = watchStore({
    ...inner,
    commit: (batch) => {
      const failure = failures.shift();
      return failure === undefined ? inner.commit(batch) : Promise.reject(failure);
    },
  }, "memory");
  const stop = new AbortController();
  const seen: string[] = [];
  const batch = { changes: [], revision: 1 };
  for await (const observation of backend.observe({ signal: stop.signal })) {
    if (observation.kind !== "observed") continue;
    seen.push(observation.value.error);
    if (seen.length === 1) {
      failures.push(new Error("disk is full"));
      await rejects(store.commit(batch), /disk is full/);
    } else if (seen.length === 2) {
      await store.commit(batch);
      await store.commit(batch);
    } else {
      stop.abort();
    }
  }
  deepStrictEqual(seen, ["", "disk is full", ""]);
});

Deno.test("a watched store keeps the batch size limit of the underlying store", async () => {
  const directory = await Deno.makeTempDir();
  const { store } = watchStore(await openKvStore({ path: `${directory}/state.kv` }), "kv");
  const state = await openState({ store });
  // More than Deno KV takes in one transaction.
  await Promise.all(Array.from({ length: 1_200 }, (_, index) => state.create(draft(`r${index}`))));
  strictEqual((await state.list(KIND)).length, 1_200);
  await state.close();
  await Deno.remove(directory, { recursive: true });
});

Deno.test("a note of /readyz and a metric follow a store that is full, recovers or stalls", async () => {
  let [elapsedMs, commit] = [0, () => Promise.resolve()];
  const { store, isWritable, failedWrites } = watchStore(
    { ...openMemoryStore(), immediate: false, commit: () => commit() },
    "memory",
    () => elapsedMs,
  );
  const context = { registry: new Registry(), readinessNotes: [] as (() => string | undefined)[] };
  reportWritability(context, { isWritable, failedWrites });
  const shown = async () => [
    context.readinessNotes.every((check) => check() === undefined),
    (await context.registry.metrics()).includes("batuta_state_writable 1\n"),
  ];
  const state = await openState({ store });
  deepStrictEqual(await shown(), [true, true]);
  commit = () => Promise.reject(new CodedError("resourceExhausted", "The disk is full"));
  await rejects(state.create(draft("a")), /full/);
  deepStrictEqual(await shown(), [false, false]);
  strictEqual((await context.registry.metrics()).includes("write_failures_total 1\n"), true);

  // The server must detect the recovery without any client write.
  commit = () => Promise.resolve();
  const [stop, clock] = [new AbortController(), createWrongClock()];
  await state.writability.whenWritable();
  deepStrictEqual(await shown(), [true, true]);
  const time = timestampFromMs(clock.nowMs());
  await putResource(state, ClockCheckpoint, { id: "clock", spec: { time } });
  stop.abort();
  const restarted = createWrongClock(365 * 86_400_000);
  await keepClockCheckpoint({ clock: restarted, signal: stop.signal }, state);
  strictEqual(earliestMs(restarted), clock.nowMs());

  const stalled = Promise.withResolvers<void>();
  commit = () => stalled.promise;
  const committing = store.commit({ changes: [], revision: 9 });
  elapsedMs += 10_000;
  deepStrictEqual(await shown(), [false, false]);
  stalled.resolve();
  await committing;
  deepStrictEqual(await shown(), [true, true]);
  await state.close();
});
