// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { codeOf } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { type MachineStore, type MachineStoreOptions, openMachineStore } from "./machine_store.ts";

const EVERYTHING = { tailLines: -1, follow: false, signal: new AbortController().signal };

interface Fixture extends Disposable {
  readonly store: MachineStore;
  readonly removed: Record<string, number>;
  nowMs: number;
}

function openFixture(options: Partial<MachineStoreOptions> = {}): Fixture {
  const removed: Record<string, number> = {};
  const fixture: Fixture = {
    removed,
    nowMs: 0,
    store: openMachineStore({
      path: ":memory:",
      retentionMs: 1_000,
      bytesPerMachine: 1_000_000,
      bytesInTotal: 1_000_000,
      clock: { nowMs: () => fixture.nowMs, sleep: () => Promise.resolve() },
      onRemoved: (cause, count) => removed[cause] = (removed[cause] ?? 0) + count,
      ...options,
    }),
    [Symbol.dispose]: () => fixture.store.close(),
  };
  return fixture;
}

async function linesOf(store: MachineStore, machine: string, tailLines = -1): Promise<string[]> {
  return await Array.fromAsync(
    store.readLog(machine, { ...EVERYTHING, tailLines }),
    ({ text }) => text,
  );
}

Deno.test("the store returns each machine's lines in arrival order", async () => {
  using fixture = openFixture();
  const { store } = fixture;
  for (const line of ["1", "2", "3"]) await store.putLogLines("m", [line]);
  await store.putLogLines("other", ["x"]);
  await store.putEvent("m", "id", "machine.TaskEvent", Uint8Array.of(1));
  deepStrictEqual([await store.hasEvent("m", "id"), await store.hasEvent("other", "id")], [
    true,
    false,
  ]);
  deepStrictEqual(await linesOf(store, "m"), ["1", "2", "3"]);
  deepStrictEqual(await linesOf(store, "m", 2), ["2", "3"]);
  deepStrictEqual(await linesOf(store, "m", 9), ["1", "2", "3"]);
  deepStrictEqual(await linesOf(store, "nobody"), []);
});

Deno.test("the store announces a new event once it can be read, and no repeated one", async () => {
  const counts: number[] = [];
  using fixture: Fixture = openFixture({
    onEvent: (machine) => void counts.push(fixture.store.readEvents(machine, 9).length),
  });
  for (const id of ["1", "1", "2"]) await fixture.store.putEvent("a", id, "type", Uint8Array.of(1));
  deepStrictEqual(counts, [1, 2]);
});

Deno.test("the store records when a line was received", async () => {
  using fixture = openFixture();
  fixture.nowMs = 700;
  await fixture.store.putLogLines("m", ["a"]);
  deepStrictEqual(await Array.fromAsync(fixture.store.readLog("m", EVERYTHING)), [
    { text: "a", receivedMs: 700 },
  ]);
});

Deno.test("a redelivered line is stored once if it has a sequence number", async () => {
  using fixture = openFixture();
  const keyed = '{"msg":"a","seq":7,"clock":99}';
  for (const line of [keyed, keyed, "plain", "plain"]) await fixture.store.putLogLines("m", [line]);
  await fixture.store.putLogLines("other", [keyed]);
  deepStrictEqual(await linesOf(fixture.store, "m"), [keyed, "plain", "plain"]);
  deepStrictEqual(await linesOf(fixture.store, "other"), [keyed]);
});

Deno.test("a machine that exceeds its size limit loses its own oldest lines", async () => {
  using fixture = openFixture({ bytesPerMachine: 5_000 });
  const line = (number: number) => `${number} ${"x".repeat(400)}`;
  await fixture.store.putLogLines("quiet", ["kept"]);
  for (let number = 0; number < 100; number++) await fixture.store.putLogLines("m", [line(number)]);
  const left = await linesOf(fixture.store, "m");
  strictEqual(left.at(-1), line(99));
  strictEqual(left.length >= 5 && left.length <= 12, true);
  strictEqual(fixture.removed.machineSize, 100 - left.length);
  deepStrictEqual(await linesOf(fixture.store, "quiet"), ["kept"]);
});

Deno.test("the total size limit deletes the oldest lines across machines", async () => {
  using fixture = openFixture({ bytesInTotal: 5_000 });
  for (let number = 0; number < 50; number++) {
    await fixture.store.putLogLines(`m${number}`, ["x".repeat(400)]);
  }
  deepStrictEqual(await linesOf(fixture.store, "m0"), []);
  strictEqual((await linesOf(fixture.store, "m49")).length, 1);
  strictEqual((fixture.removed.totalSize ?? 0) >= 38, true);
});

Deno.test("records are deleted after the retention period", async () => {
  using fixture = openFixture();
  await fixture.store.putLogLines("m", ["old"]);
  fixture.nowMs = 600;
  await fixture.store.putLogLines("m", ["new"]);
  fixture.nowMs = 1_100;
  await fixture.store.expire();
  deepStrictEqual(await linesOf(fixture.store, "m"), ["new"]);
  deepStrictEqual(fixture.removed, { age: 1 });
});

Deno.test("expired records are deleted in batches, until the store is closed", async () => {
  const counts: number[] = [];
  using fixture = openFixture({ onRemoved: (_cause, count) => counts.push(count) });
  for (let number = 0; number < 250; number++) await fixture.store.putLogLines("m", [`${number}`]);
  fixture.nowMs = 1_100;
  await fixture.store.putLogLines("m", ["new"]);
  await fixture.store.expire();
  deepStrictEqual(counts, [100, 100, 50]);
  deepStrictEqual(await linesOf(fixture.store, "m"), ["new"]);

  const other = openFixture();
  for (let number = 0; number < 250; number++) await other.store.putLogLines("m", [`${number}`]);
  other.nowMs = 1_100;
  const expiring = other.store.expire();
  other.store.close();
  await expiring;
  deepStrictEqual(other.removed, { age: 100 });
});

Deno.test("a follower gets every line once, including lines that arrive while it reads", async () => {
  using fixture = openFixture();
  const { store } = fixture;
  for (let number = 0; number < 2_500; number++) await store.putLogLines("m", [`${number}`]);
  const stop = new AbortController();
  const read: string[] = [];
  for await (
    const { text } of store.readLog("m", { tailLines: -1, follow: true, signal: stop.signal })
  ) {
    read.push(text);
    if (read.length === 1_500) await store.putLogLines("m", ["2500"]);
    if (read.length === 2_501) await store.putLogLines("m", ["2501"]);
    if (text === "2501") stop.abort();
  }
  deepStrictEqual(read, Array.from({ length: 2_502 }, (_, number) => `${number}`));
});

Deno.test("a follower that falls too far behind is disconnected", async () => {
  using fixture = openFixture();
  const follow = { tailLines: 0, follow: true, signal: new AbortController().signal };
  const lines = fixture.store.readLog("m", follow)[Symbol.asyncIterator]();
  const first = lines.next();
  for (let number = 0; number < 11_000; number++) {
    await fixture.store.putLogLines("m", [`${number}`]);
  }
  await first;
  await rejects(
    async () => {
      while (!(await lines.next()).done);
    },
    (error) => codeOf(error) === "resourceExhausted",
  );
});

Deno.test("an encrypted store has no plaintext in its file and needs its key", async () => {
  const directory = await Deno.makeTempDir();
  const path = `${directory}/machines.sqlite`;
  const key = new Secret(new Uint8Array(32).fill(7));
  try {
    {
      using fixture = openFixture({ path, key });
      await fixture.store.putLogLines("m", ["a very secret line"]);
      deepStrictEqual(await linesOf(fixture.store, "m"), ["a very secret line"]);
    }
    strictEqual(((await Deno.stat(path)).mode ?? 0) & 0o777, 0o600);
    const bytes = new TextDecoder("latin1").decode(await Deno.readFile(path));
    strictEqual(bytes.includes("secret line"), false);
    for (const other of [undefined, new Secret(new Uint8Array(32))]) {
      using fixture = openFixture({ path, key: other });
      await rejects(linesOf(fixture.store, "m"), (error) => codeOf(error) === "failedPrecondition");
    }
    {
      using fixture = openFixture({ path, key });
      deepStrictEqual(await linesOf(fixture.store, "m"), ["a very secret line"]);
    }
    const next = new Secret(new Uint8Array(32).fill(8));
    {
      const unrelated = new Secret(new Uint8Array(32));
      using fixture = openFixture({ path, key: next, previous: [unrelated, key] });
      await fixture.store.putLogLines("m", ["a later line"]);
      deepStrictEqual(await linesOf(fixture.store, "m"), ["a very secret line", "a later line"]);
    }
    // New records are encrypted only with the new key.
    using fixture = openFixture({ path, key: next });
    deepStrictEqual(await linesOf(fixture.store, "m", 1), ["a later line"]);
    await rejects(linesOf(fixture.store, "m"), (error) => codeOf(error) === "failedPrecondition");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("the error for a file that cannot be opened names the path", () => {
  throws(
    () => openFixture({ path: "/nonexistent/machines.sqlite" }),
    (error) =>
      codeOf(error) === "unavailable" && error instanceof Error &&
      error.message.includes("/nonexistent/machines.sqlite"),
  );
});

Deno.test("batched lines count toward the size limit, also after the file is reopened", async () => {
  const path = await Deno.makeTempDir();
  const options = { path: `${path}/machines.sqlite`, bytesPerMachine: 1_000 };
  const lines = (first: number) => [0, 1, 2].map((at) => `${first + at}`.padEnd(99, "."));
  try {
    {
      using fixture = openFixture(options);
      await Promise.all(
        ["a", "b", "c", "d", "e"].map((id) => fixture.store.putLogLines(id, lines(0))),
      );
    }
    using fixture = openFixture(options);
    await fixture.store.putLogLines("a", lines(3));
    // Each line takes 200 bytes, including the storage overhead.
    deepStrictEqual(await linesOf(fixture.store, "a"), [...lines(0).slice(1), ...lines(3)]);
    deepStrictEqual(await linesOf(fixture.store, "e"), lines(0));
  } finally {
    await Deno.remove(path, { recursive: true });
  }
});

Deno.test("the store keeps the first lines of every boot, which all have the clock 0", async () => {
  using fixture = openFixture();
  const line = JSON.stringify({ seq: 0, clock: 0, msg: "Linux version" });
  for (const boot of ["a", "a", "b"]) await fixture.store.putLogLines("m", [line], boot);
  deepStrictEqual(await linesOf(fixture.store, "m"), [line, line]);
});

Deno.test("lines are read at once, and committed by time, count, an event or closing", async () => {
  using cleanup = new DisposableStack();
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const path = `${folder}/machines.sqlite`;
  const timers: (() => void)[] = [];
  const sleep = () => new Promise<void>((end) => timers.push(end));
  const { store } = openFixture({ path, clock: { nowMs: () => 0, sleep } });
  const disk = cleanup.adopt(new DatabaseSync(path), (database) => database.close());
  const committed = () => disk.prepare("SELECT count(*) AS count FROM records").get()?.count;
  const line = JSON.stringify({ seq: 1, clock: 1 });

  for (const text of [line, line, "2"]) await store.putLogLines("m", [text]);
  deepStrictEqual([await linesOf(store, "m"), committed(), timers.length], [[line, "2"], 0, 1]);
  timers.pop()?.();
  await Promise.resolve();
  strictEqual(committed(), 2);

  await store.putLogLines("m", ["3"]);
  await store.putEvent("m", "id", "machine.TaskEvent", Uint8Array.of(1));
  strictEqual(committed(), 4);

  for (const _ of [1, 2]) await store.putLogLines("m", Array(100).fill("many"));
  strictEqual(committed(), 204);

  await store.putLogLines("m", ["last"]);
  strictEqual(committed(), 204);
  store.close();
  strictEqual(committed(), 205);
  const sizes = "SELECT (SELECT bytes FROM sizes) - sum(length(record) + 100) AS gap FROM records";
  strictEqual(disk.prepare(sizes).get()?.gap, 0);
});

Deno.test("after a delayed commit has failed, lines are dropped for a while, and then stored", async () => {
  using cleanup = new DisposableStack();
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const path = `${folder}/machines.sqlite`;
  let nowMs = 0;
  const timers: (() => void)[] = [];
  const sleep = () => new Promise<void>((end) => timers.push(end));
  const { store } = cleanup.use(openFixture({ path, clock: { nowMs: () => nowMs, sleep } }));
  const disk = cleanup.adopt(new DatabaseSync(path), (database) => database.close());
  disk.exec("CREATE TRIGGER t BEFORE INSERT ON sizes BEGIN SELECT RAISE(ROLLBACK, 'full'); END");

  await store.putLogLines("m", ["lost"]);
  timers.pop()?.();
  await store.putLogLines("m", ["refused"]);
  disk.exec("DROP TRIGGER t");
  await store.putLogLines("m", ["not tried"]);
  nowMs += 5_000;
  await store.putLogLines("m", ["stored"]);
  deepStrictEqual(await linesOf(store, "m"), ["stored"]);
});

for (const canShrink of [true, false]) {
  Deno.test(`a file that ${canShrink ? "can" : "cannot"} shrink gives up disk space`, async () => {
    using cleanup = new DisposableStack();
    const folder = Deno.makeTempDirSync();
    cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
    const path = `${folder}/machines.sqlite`;
    if (!canShrink) {
      cleanup.adopt(new DatabaseSync(path), (old) => old.isOpen && old.close())
        .exec("CREATE TABLE earlier (release)");
    }
    const limits = { bytesPerMachine: 1 << 30, bytesInTotal: 1 << 30 };
    const { store } = cleanup.use(openFixture({ path, ...limits }));
    const size = () =>
      [...Deno.readDirSync(folder)].reduce(
        (n, { name }) => n + Deno.statSync(`${folder}/${name}`).size,
        0,
      );
    const lines = Array.from({ length: 4_000 }, (_, index) => String(index).padEnd(1_000));
    await store.putLogLines("m", lines);
    const before = size();
    await store.giveWay(1 << 20);
    ok(size() <= before - (1 << 20));
    await store.putLogLines("m", ["dropped"]);
    await store.giveWay(0);
    await store.putLogLines("m", ["new"]);
    const kept = await linesOf(store, "m");
    strictEqual(kept.length > 2_000, canShrink);
    deepStrictEqual(kept, [...lines, "new"].slice(-kept.length));
  });
}
