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
import { extendStore } from "./store.ts";
import { deferring, isWriteRefused } from "./write_outage.ts";

/** A SQLite file whose commits fail with `code` while that is set. */
async function createDisk(cleanup: AsyncDisposableStack) {
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const clock = {
    ...systemClock,
    sleep: (_: number, at?: AbortSignal) => systemClock.sleep(5, at),
  };
  const disk = {
    code: undefined as ErrorCode | undefined,
    failure: Promise.withResolvers<unknown>(),
    async open(format = FORMAT): Promise<StateCore> {
      const file = await openSqliteStore({ path: `${directory}/state` });
      const store = extendStore(file, {
        batchLimits: { changes: 2, bytes: 1 << 20 },
        commit: (batch) =>
          disk.code ? Promise.reject(new CodedError(disk.code, "failed")) : file.commit(batch),
      });
      const state = await openState({ store, clock, format, onFailure: disk.failure.resolve });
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
