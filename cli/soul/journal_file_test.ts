// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { orderOf, scenario } from "../../soulstack/destiny/testing.ts";
import { closeStoredEntries, listStoredEntries } from "./journal_edit.ts";
import { type JournalOptions, openJournal } from "./journal_file.ts";
import { originOf } from "./journal_origin.ts";
import { findState, lockState, NO_INPUT, writeState } from "./state_file.ts";

const { openFolder } = await import("../../soulstack/soul/testing.ts");
const { what } = orderOf(scenario([]));
const ENTRY = { scenario: "go", within: "", name: "restart", onchanges: "c" };
const OPEN = new Map([["a", [ENTRY]]]);

async function open(privateFolder: string, options: Partial<JournalOptions> = {}) {
  const [cleanup, { signal }] = [new AsyncDisposableStack(), new AbortController()];
  const usual = {
    what,
    isDry: false,
    stateFile: undefined,
    origin: originOf([{ name: "a" }]),
    note() {},
  };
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
  assert.deepEqual(findState(stateFile, what.service, false)?.state?.value, { v: 1n });
  writeState(stateFile, what.service, "one", {
    state: { value: { v: 2n }, references: [] },
    input: NO_INPUT,
    skippedHosts: [],
  });
  assert.deepEqual((await open(home, { stateFile })).entries, many);
  Deno.writeTextFileSync(stateFile, JSON.stringify({ ...stored, journal: [{ name: 1 }] }));
  await assert.rejects(open(home, { stateFile }), /Cannot read the journal in/);
});

Deno.test("an entry follows its inventory or its address, and not the name alone", async () => {
  using folder = openFolder();
  const openAt = (inventory: string, address: string, route = "") => {
    Deno.writeTextFileSync(folder.at(inventory), "");
    const hosts = [{ name: "a", address, route }, { name: "shared" }];
    return open(folder.at("home"), { origin: originOf(hosts, [folder.at(inventory)]) });
  };
  const work = new Map([...OPEN, ["(run_once)", [ENTRY]]]);
  {
    await using production = await openAt("production", "one");
    production.file.update(work);
    production.file.flush();
  }
  for (const [address, route] of [["two", ""], ["one", "-J gate"]] as const) {
    await using staging = await openAt("staging", address, route);
    assert.equal(staging.entries.size, 0);
    for (const entries of [[ENTRY], []]) {
      staging.file.update(new Map([["a", entries]]));
      staging.file.flush();
    }
  }
  for (const [inventory, address] of [["production", "new"], ["moved", "one"]] as const) {
    await using again = await openAt(inventory, address);
    assert.deepEqual(again.entries, work);
  }
});

Deno.test("closing an entry leaves other entries, other hosts and the state as they are", async () => {
  using folder = openFolder();
  const state = folder.at("state.json");
  const kept = { service: "app", incarnation: "one", state_schema_version: 1, state: { v: 1 } };
  const journal = ["restart", "reload"].map((name) => ({ ...ENTRY, name, hosts: ["a", "b"] }));
  assert.throws(() => listStoredEntries({ state }), /is not a state file/);
  Deno.writeTextFileSync(state, JSON.stringify({ ...kept, journal }));
  const id = listStoredEntries({ state }, "b")[0]?.id ?? "";
  for (const [host, ids] of [["c"], ["a", [""]], ["a", [id, "x"]]] as const) {
    await assert.rejects(closeStoredEntries({ state }, host, ids), /has no open entry/);
  }
  {
    using _run = lockState(state);
    await assert.rejects(closeStoredEntries({ state }, "a"), /Another run is using/);
  }
  await closeStoredEntries({ state }, "A", [`${id.toUpperCase()},`]);
  const open = listStoredEntries({ state }).map(({ sid, task }) => `${sid}:${task}`);
  assert.deepEqual(open, ["a:reload", "b:restart", "b:reload"]);
  for (const host of ["a", "b"]) await closeStoredEntries({ state }, host);
  assert.deepEqual(JSON.parse(Deno.readTextFileSync(state)), kept);
});
