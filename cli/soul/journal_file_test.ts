// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { orderOf, scenario } from "../../soulstack/destiny/testing.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { type JournalOptions, openJournal } from "./journal_file.ts";
import { findState } from "./state_file.ts";

const { what } = orderOf(scenario([]));
const ENTRY = { scenario: "go", within: "", name: "restart", onchanges: "c" };
const OPEN = new Map([["a", [ENTRY]]]);

async function open(privateFolder: string, options: Partial<JournalOptions> = {}) {
  const [cleanup, { signal }] = [new AsyncDisposableStack(), new AbortController()];
  const usual = { what, isDry: false, stateFile: undefined, sids: ["a"], note() {} };
  const journal = await openJournal({ ...usual, privateFolder, cleanup, signal, ...options });
  return { ...journal, [Symbol.asyncDispose]: () => cleanup.disposeAsync() };
}

Deno.test("a second run waits for the journal, and moves it into a first state file", async () => {
  using folder = openFolder();
  const [home, stateFile] = [folder.at("home"), folder.at("state.json")];
  const first = await open(home);
  first.file.update(OPEN);
  first.file.flush();
  assert.ok(first.file.describe()[0]?.includes(home));
  const waits = Promise.withResolvers<string>();
  const opening = open(home, { stateFile, note: waits.resolve });
  assert.match(String(await Promise.race([waits.promise, opening])), /Waiting for another run/);
  await first[Symbol.asyncDispose]();
  await using _second = await opening;
  await using colleague = await open(folder.at("other"), { stateFile });
  assert.deepEqual(colleague.entries, OPEN);
  assert.ok("service" in what);
  assert.deepEqual(findState(stateFile, what.service, false), { name: "one" });
  colleague.file.update(new Map([["a", []]]));
  colleague.file.flush();
  assert.deepEqual([stateFile, `${home}/journal.json`].filter(existsSync), []);
});

Deno.test("a journal of many hosts leaves the state as it is, and a damaged one is refused", async () => {
  using folder = openFolder();
  const [home, stateFile] = [folder.at("home"), folder.at("state.json")];
  const stored = { service: "app", incarnation: "one", state_schema_version: 1, state: { v: 1 } };
  Deno.writeTextFileSync(stateFile, JSON.stringify(stored));
  const many = new Map(
    Array.from(
      { length: 200 },
      (_, n) => [`h${n}`, [..."0123456789"].map((name) => ({ ...ENTRY, name, input: `${n}` }))],
    ),
  );
  const { file } = await open(home, { stateFile });
  file.update(many);
  file.flush();
  assert.deepEqual((await open(home, { stateFile })).entries, many);
  assert.ok("service" in what);
  assert.deepEqual(findState(stateFile, what.service, false)?.state, { v: 1n });
  Deno.writeTextFileSync(stateFile, JSON.stringify({ ...stored, journal: [{ name: 1 }] }));
  await assert.rejects(open(home, { stateFile }), /Cannot read the journal in/);
});
