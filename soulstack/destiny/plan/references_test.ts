// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { type Traced, withReferences } from "../input/references.ts";
import { currentInput } from "../input/stored.ts";
import { migrateState } from "../state/migrate.ts";
import { MANIFEST, orderOf, playOrder, refused, type Texts } from "../testing.ts";

const REFERENCE = "vault:secret/app/db#word";
const WORD = "{type: string, secret: true, vault_scope: secret/app/*}";
const EMPTY: Traced = { value: {}, references: [] };

function scenarioOf(name: string, input: string, changes: string, text = "none"): Texts {
  return {
    "service.yml": MANIFEST,
    [`scenario/${name}/main.yml`]: `name: ${name}\ninput: {${input}}\nstate_changes: [${changes}]
tasks: [{name: use, module: core.exec.run, params: {cmd: cat, stdin: "${text}"}}]`,
  };
}

/** Runs the only scenario of `files` while Vault has `word`, as a sender does. */
function run(files: Texts, before: Traced, word: string, given: ValueMap = {}) {
  const scenario = Object.keys(files).at(-1)?.split("/")[1] ?? "";
  const order = orderOf(files, { scenario, vault: { "secret/app/db": { word } } });
  ok("scenario" in order.what);
  const stored = { applied: {}, newerState: [] };
  const kept = scenario === "converge" && currentInput(order.what.scenario.input, stored, before);
  const { end, params } = playOrder({
    ...order,
    input: { ...kept, ...given },
    what: { ...order.what, state: before.value, references: before.references },
  });
  ok(end.kind === "commit" && end.state);
  const state: Traced = { value: end.state, references: end.references ?? [] };
  return { state, sent: params[0]?.["stdin"] };
}

const SET = scenarioOf("set", `word: ${WORD}`, "{set: word, value: '${ input.word }'}");
const STORED = run(SET, EMPTY, "first", { word: REFERENCE }).state;

Deno.test("converge reads a reference again that another scenario has stored", () => {
  for (
    const converge of [
      scenarioOf("converge", `word: ${WORD}`, "", "${ input.word }"),
      scenarioOf("converge", "word: {type: string, secret: true}", "", "${ input.word }"),
      scenarioOf("converge", "", "", "${ state.word }"),
    ]
  ) {
    const { state, sent } = run(converge, STORED, "second");
    deepStrictEqual([sent, state.value, withReferences(state)], ["second", { word: "second" }, {
      word: REFERENCE,
    }]);
  }
});

Deno.test("other scenarios see the value that the hosts were given", () => {
  deepStrictEqual(
    run(scenarioOf("log", "", "", "${ state.word }"), STORED, "second").sent,
    "first",
  );
});

Deno.test("a stored reference needs no vault_scope only in its own field", () => {
  const converge = scenarioOf("converge", "word: {type: string}, page: {type: string}", "");
  match(refused(() => run(converge, STORED, "first", { page: REFERENCE })), /cannot refer to/);
  const other = { word: "vault:secret/app/other#word" };
  match(refused(() => run(converge, STORED, "first", other)), /cannot refer to/);
});

Deno.test("only a copy of a reference's value is a reference", () => {
  const changes = [
    "{set: same, value: first}",
    `{set: text, value: "\${ '${REFERENCE}' }"}`,
    "{set: copy, value: '${ state.word }'}",
    "{set: url, value: 'db:${ state.word }'}",
    "{set: fails, value: \"${ {'first': 'yes'}[state.word] }\"}",
  ];
  const { state } = run(scenarioOf("copy", "", changes.join()), STORED, "first");
  deepStrictEqual(state.references.map(({ path }) => path.join()).sort(), ["copy", "word"]);
  deepStrictEqual(run(SET, STORED, "first", { word: "first" }).state.references, []);
});

Deno.test("references follow the items of a list, and a migration", () => {
  const add = scenarioOf(
    "add",
    `name: {type: string}, word: ${WORD}`,
    "{add: users, value: {name: '${ input.name }', word: '${ input.word }'}}",
  );
  const remove = scenarioOf("remove", "", "{remove: users, match: \"elem.name == 'ann'\"}");
  const one = run(add, EMPTY, "first", { name: "ann", word: "plain" }).state;
  const two = run(add, one, "first", { name: "bob", word: REFERENCE }).state;
  const { state } = run(remove, two, "first");
  const users = [{ name: "bob", word: REFERENCE }];
  deepStrictEqual(withReferences(state), { users });
  const { what } = orderOf({
    ...remove,
    "service.yml": MANIFEST.replace("version: 1", "version: 2"),
    "migrations/001_to_002.yml":
      "{from_version: 1, to_version: 2, transform: [{rename: {from: state.users, to: state.all}}]}",
  }, { scenario: "remove" });
  ok("service" in what);
  deepStrictEqual(withReferences(migrateState(what.service, state, 1)), { all: users });
});
