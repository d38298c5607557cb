// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { createState, openState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { openSqliteStore } from "../../../lib/cosi/store/sqlite/store.ts";
import { extendStore } from "../../../lib/cosi/state/store.ts";
import { deferring } from "../../../lib/cosi/state/write_outage.ts";
import { isDeferrable } from "../../../resources/deferrable.ts";
import { FORMAT } from "../../../lib/cosi/store/format.ts";
import { OpenConditionSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { ChangePage } from "../../../resources/system/server.ts";
import { sampleEvent, textsOf } from "../events/testing.ts";
import { ChangeHistory } from "./change_history.ts";
import { EventPages } from "./event_pages.ts";

const DAY_MS = 86_400_000;
const LOST = create(OpenConditionSchema, { key: "lost" });

function setUp() {
  const clock = { ms: DAY_MS, nowMs: () => clock.ms };
  return { clock, state: createState({ store: openMemoryStore() }, []) };
}

function addMany(pages: EventPages, from: number, to: number, cluster = "a"): string[] {
  return Array.from({ length: to - from }, (_, at) => {
    pages.add(sampleEvent(`${cluster}${from + at}`, DAY_MS + from + at, { cluster }));
    return `${cluster}${from + at}`;
  });
}

/** A state that refuses every write after `room` of them. */
function failing(state: StateCore, disk: { room: number }): StateCore {
  return new Proxy(state, {
    get(_, name) {
      const member = Reflect.get(state, name).bind(state);
      return (...values: unknown[]) =>
        (name === "create" || name === "update") && disk.room-- <= 0
          ? Promise.reject(new CodedError("resourceExhausted", "the disk is full"))
          : member(...values);
    },
  });
}

for (const room of [0, 1, 2]) {
  Deno.test(`a save that ends after ${room} writes repeats no event, and stores no condition`, async () => {
    const [{ state, clock }, disk] = [setUp(), { room: Infinity }];
    const pages = new EventPages(failing(state, disk), clock, DAY_MS);
    const first = addMany(pages, 0, 200);
    await pages.save();
    const second = addMany(pages, 200, 700);
    pages.open("a", LOST);
    disk.room = room;
    await rejects(pages.save(), /the disk is full/);
    const crashed = new EventPages(state, clock, DAY_MS);
    deepStrictEqual([textsOf(crashed), crashed.conditions.size], [first, 0]);

    disk.room = Infinity;
    await pages.save();
    const restarted = new EventPages(state, clock, DAY_MS);
    deepStrictEqual(textsOf(restarted), [...first, ...second]);
    deepStrictEqual([...restarted.conditions.get("a")?.keys() ?? []], ["lost"]);
  });
}

Deno.test("the events of a full disk are readable at once, and stored when it has room", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const [{ clock }, disk] = [setUp(), { isFull: false }];
  const open = async (): Promise<StateCore> => {
    const file = await openSqliteStore({ path: `${directory}/state` });
    const full = () => Promise.reject(new CodedError("resourceExhausted", "the disk is full"));
    const store = extendStore(file, {
      commit: (batch) => disk.isFull ? full() : file.commit(batch),
    });
    return await openState({ store, format: FORMAT, isDeferrable: () => isDeferrable(ChangePage) });
  };
  const state = await open();
  const pages = new EventPages(deferring(state), clock, DAY_MS);
  const texts = addMany(pages, 0, 200);
  await pages.save();
  disk.isFull = true;
  for (const from of [200, 500]) {
    texts.push(...addMany(pages, from, from + 300));
    await pages.save();
  }
  deepStrictEqual(textsOf(pages), texts);
  disk.isFull = false;
  await state.close();
  const reopened = cleanup.adopt(await open(), (each) => each.close());
  deepStrictEqual(textsOf(new EventPages(reopened, clock, DAY_MS)), texts);
});

Deno.test("a busy cluster loses its oldest events, and not those of another", async () => {
  const { state, clock } = setUp();
  for (const limit of [{ count: 600 }, { totalBytes: 8_000 }]) {
    const limits = { count: Infinity, bytes: Infinity, totalBytes: Infinity, ...limit };
    const pages = new EventPages(state, clock, DAY_MS, limits);
    addMany(pages, 0, 1, "quiet");
    addMany(pages, 0, 5_000);
    await pages.save();
    const texts = textsOf(pages);
    ok(texts.length > 200 && texts.length < 2_000, String(texts.length));
    deepStrictEqual([texts[0], texts.at(-1)], ["quiet0", "a4999"]);
  }
});

Deno.test("events expire, an open condition does not, and an idle save writes nothing", async () => {
  const { state, clock } = setUp();
  const pages = new EventPages(state, clock, DAY_MS);
  addMany(pages, 0, 300);
  addMany(pages, 0, 1, "b");
  pages.open("a", LOST);
  await pages.save();
  const stored = state.snapshot(ChangePage);
  await pages.save();
  // With auditing off, the change history deletes its pages.
  await new ChangeHistory(state, clock, 0).save();
  deepStrictEqual(state.snapshot(ChangePage), stored);

  clock.ms += 2 * DAY_MS;
  await pages.save();
  const restarted = new EventPages(state, clock, DAY_MS);
  deepStrictEqual([textsOf(restarted), [...restarted.conditions.keys()]], [[], ["a"]]);
  strictEqual(state.snapshot(ChangePage).length, 1);
});
