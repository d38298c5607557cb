// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../base/clock.ts";
import { CodedError, type ErrorCode } from "../../base/errors.ts";
import { defineController } from "../controller.ts";
import { startRuntime } from "../engine/runtime.ts";
import { Source, Target } from "../engine/testing_types.ts";
import type { Plan } from "../plan.ts";
import { FORMAT } from "../store/format.ts";
import { openSqliteStore } from "../store/sqlite/store.ts";
import { createResource, peekResource, putResource } from "../typed.ts";
import { changed, draft, KIND, ref } from "./conformance.ts";
import { openState, type StateCore } from "./core.ts";
import { BATCH_LIMITS, extendStore } from "./store.ts";
import { deferring, isWriteRefused } from "./write_outage.ts";

/** A SQLite file whose commits fail with `code` while that is set. */
async function createDisk(cleanup: AsyncDisposableStack, hasBatchLimits = true) {
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const clock = {
    ...systemClock,
    sleep: (_: number, at?: AbortSignal) => systemClock.sleep(5, at),
  };
  const disk = {
    code: undefined as ErrorCode | undefined,
    /** The number of commits with changes that succeed before the disk is full again. */
    room: Infinity,
    undeferredType: "",
    failure: Promise.withResolvers<unknown>(),
    async open(format = FORMAT): Promise<StateCore> {
      const file = await openSqliteStore({ path: `${directory}/state` });
      const store = extendStore(file, {
        ...hasBatchLimits && { batchLimits: { changes: 2, bytes: 1 << 20 } },
        async commit(batch) {
          if (disk.code) throw new CodedError(disk.code, "failed");
          await file.commit(batch);
          if (batch.changes.length > 0 && --disk.room === 0) disk.code = "resourceExhausted";
        },
      });
      const state = await openState({
        store,
        clock,
        format,
        isDeferrable: (type) => type !== disk.undeferredType,
        onFailure: disk.failure.resolve,
      });
      return cleanup.adopt(state, () => state.close());
    },
  };
  return disk;
}

function versions(state: StateCore): string[] {
  return state.snapshot(KIND).map(({ metadata }) => `${metadata.id}@${metadata.version}`);
}

async function until(holds: () => boolean): Promise<void> {
  for (const endMs = Date.now() + 30_000; !holds(); await systemClock.sleep(2)) {
    ok(Date.now() < endMs, String(holds));
  }
}

Deno.test("deferred writes are visible at once, and stored without a further write", async () => {
  await using cleanup = new AsyncDisposableStack();
  const disk = await createDisk(cleanup);
  const state = await disk.open();
  const [kept] = await Promise.all([state.create(draft("kept")), state.create(draft("gone"))]);
  disk.code = "resourceExhausted";
  const later = deferring(state);
  // Both kinds share one batch.
  await Promise.all([
    rejects(state.create(draft("refused")), isWriteRefused),
    later.update(changed(kept)),
  ]);
  for (const id of ["new", "brief"]) await later.update(changed(await later.create(draft(id))));
  for (const id of ["gone", "brief"]) await later.destroy(ref(id));
  deepStrictEqual(versions(state), ["kept@2", "new@2"]);
  ok(state.writability.refusal());
  disk.code = undefined;
  await state.writability.whenWritable();
  disk.code = "resourceExhausted";
  await state.close();
  disk.code = undefined;
  deepStrictEqual(versions(await disk.open()), ["kept@2", "new@2"]);
});

Deno.test("a type that is not deferrable is refused to every writer", async () => {
  await using cleanup = new AsyncDisposableStack();
  const disk = await createDisk(cleanup);
  disk.undeferredType = KIND.type;
  const state = await disk.open();
  const kept = await state.create(draft("kept"));
  disk.code = "resourceExhausted";
  const later = deferring(state);
  await rejects(later.create(draft("new")), isWriteRefused);
  await rejects(later.update(changed(kept)), isWriteRefused);
  await rejects(later.teardown(ref("kept")), isWriteRefused);
  await rejects(later.destroy(ref("kept")), isWriteRefused);
  deepStrictEqual(versions(state), ["kept@1"]);
});

Deno.test("a store without batch limits gets all deferred changes or none", async () => {
  await using cleanup = new AsyncDisposableStack();
  const disk = await createDisk(cleanup, false);
  const state = await disk.open();
  disk.code = "resourceExhausted";
  const ids = Array.from({ length: BATCH_LIMITS.changes + 1 }, (_, index) => `${index}`);
  await Promise.all(ids.map((id) => deferring(state).create(draft(id))));
  [disk.code, disk.room] = [undefined, 1];
  await until(() => disk.room === 0);
  await state.close();
  disk.code = undefined;
  strictEqual(versions(await disk.open()).length, ids.length);
});

for (const isInterrupted of [false, true]) {
  const outcome = isInterrupted ? "refused if only a part is stored" : "valid once all are stored";
  Deno.test(`a bookmark of deferred changes is ${outcome}`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const disk = await createDisk(cleanup);
    const state = await disk.open();
    disk.code = "resourceExhausted";
    const first = await deferring(state).create(draft("a"));
    for (const id of ["b", "c"]) await deferring(state).create(draft(id));
    // The second change of "a" replaces the first, so "b" and "c" are stored without it.
    if (isInterrupted) await deferring(state).update(changed(first));
    const { signal } = cleanup.adopt(new AbortController(), (stop) => stop.abort());
    const watch = await state.watchKind(KIND, { signal, tailEvents: 4 });
    const { value: events } = await watch[Symbol.asyncIterator]().next();
    const startFromBookmark = events[2].bookmark;
    [disk.code, disk.room] = [undefined, isInterrupted ? 1 : Infinity];
    await until(() => disk.room === 0 || state.writability.refusal() === undefined);
    await state.close();
    disk.code = undefined;
    const next = await disk.open();
    deepStrictEqual(versions(next), [...isInterrupted ? [] : ["a@1"], "b@1", "c@1"]);
    const resume = async () => await next.watchKind(KIND, { signal, startFromBookmark });
    if (isInterrupted) await rejects(resume, /start a new watch/);
    else await resume();
  });
}

Deno.test("a state opens on a full disk, unless it is new or needs an upgrade", async () => {
  await using cleanup = new AsyncDisposableStack();
  const disk = await createDisk(cleanup);
  disk.code = "resourceExhausted";
  await rejects(disk.open(), isWriteRefused);
  disk.code = undefined;
  const first = await disk.open();
  await first.create(draft("a"));
  await first.close();
  disk.code = "resourceExhausted";
  await rejects(disk.open(FORMAT + 1), isWriteRefused);
  deepStrictEqual(versions(await disk.open()), ["a@1"]);
});

Deno.test("a write whose outcome is unknown is never deferred, and fails the state", async () => {
  for (const isProbe of [false, true]) {
    await using cleanup = new AsyncDisposableStack();
    const disk = await createDisk(cleanup);
    const state = await disk.open();
    disk.code = "resourceExhausted";
    await deferring(state).create(draft("a"));
    disk.code = "internal";
    if (isProbe) await disk.failure.promise;
    await rejects(deferring(state).create(draft("b")), /the state store failed/);
    await disk.failure.promise;
    deepStrictEqual(versions(state), ["a@1"]);
  }
});

for (const actsWhileReadOnly of [false, true]) {
  const verb = actsWhileReadOnly ? "that declares it acts" : "does not act";
  Deno.test(`a controller ${verb} while the store refuses writes`, async () => {
    await using cleanup = new AsyncDisposableStack();
    const disk = await createDisk(cleanup);
    const state = await disk.open();
    await createResource(state, Source, "a", { spec: {} });
    const calls: string[] = [];
    const controller = defineController({
      name: "test.CallController",
      primary: Source,
      output: Target,
      actsWhileReadOnly,
      plan: ({ spec: { managementAddress: linkId } }): Plan<typeof Target, string> => (
        { kind: "write", spec: { linkId }, ...linkId === "call" && { action: linkId } }
      ),
      act: (_, action) => Promise.resolve(void calls.push(action)),
    });
    const runtime = cleanup.use(startRuntime({ state, controllers: [controller] }));
    const output = () => peekResource(state, Target, "a")?.spec.linkId;
    const observe = (managementAddress: string) =>
      putResource(deferring(state), Source, { id: "a", spec: { managementAddress } });
    await until(() => output() === "");
    disk.code = "unavailable";
    await observe("status");
    await until(() => output() === "status");
    await observe("call");
    if (!actsWhileReadOnly) {
      await until(() => runtime.waits.find(controller.name, "a")?.code === "WaitingForStateStore");
      deepStrictEqual(calls, []);
      disk.code = undefined;
    }
    await until(() => output() === "call");
    strictEqual(calls[0], "call");
  });
}
