// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, fail, ok, rejects, strictEqual, throws } from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { draft, KIND, ref } from "../../state/conformance.ts";
import { openState, type StateCore } from "../../state/core.ts";
import { FORMAT } from "../format.ts";
import { openSqliteStore } from "./store.ts";

const BULK = { ...ref("b"), type: "test/bulk" };

async function open(
  path: string,
  start?: (state: StateCore) => void,
  format: number = FORMAT,
): Promise<StateCore> {
  return openState({
    store: await openSqliteStore({ path, keys: { current: new Uint8Array(32) } }),
    early: start &&
      { types: new Set([KIND.type]), format, start: (state) => Promise.try(start, state) },
  });
}

async function withFile(run: (path: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir();
  const state = await open(`${directory}/state`);
  await state.create(draft("a"));
  await state.create({ ...draft("b"), metadata: { ...draft("b").metadata, ...BULK } });
  await state.close();
  await run(`${directory}/state`).finally(() => Deno.remove(directory, { recursive: true }));
}

Deno.test("an early reader sees only its types, and its write follows the load", () =>
  withFile(async (path) => {
    let write: Promise<void> | undefined;
    const state = await open(path, (state) => {
      ok(state.peek(ref("a")));
      throws(() => state.snapshot(BULK), { code: "unavailable" });
      write = state.destroy(ref("a"));
    });
    await write;
    deepStrictEqual(state.snapshot(KIND), []);
    ok(state.peek(BULK));
    await state.close();
  }));

Deno.test("an early reader changes nothing in a state that proves damaged", () =>
  withFile(async (path) => {
    const query = (sql: string): unknown[] => {
      using database = new DatabaseSync(path);
      return database.prepare(sql).all();
    };
    query("UPDATE resources SET value = x'01' WHERE rowid = 2");
    const meta = query("SELECT * FROM meta");
    let refused: Promise<void> | undefined;
    await rejects(open(path, (state) => void (refused = rejects(state.destroy(ref("a"))))), {
      code: "dataLoss",
    });
    ok(refused);
    await refused;
    strictEqual(query("SELECT 1 FROM resources").length, 2);
    deepStrictEqual(query("SELECT * FROM meta"), meta);
  }));

Deno.test("an early reader is not started on another format", () =>
  withFile(async (path) => {
    const state = await open(path, () => fail("it was started"), FORMAT + 1);
    ok(state.peek(ref("a")));
    await state.close();
  }));
