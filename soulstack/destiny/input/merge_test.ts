// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { parseDocument } from "../document/node.ts";
import { Findings, startOf } from "../finding.ts";
import { mapOf } from "../value.ts";
import { NamedTypes, readContract } from "./contract.ts";
import { mergeInput } from "./merge.ts";
import { currentInput, storedInputAfter, withoutSecrets } from "./stored.ts";

const findings = new Findings();
const CONTRACT = readContract(
  parseDocument(
    "f",
    `
port: { type: integer, default: 80, max: 9999 }
labels: { type: object, additional_properties: { type: string } }
limits:
  type: object
  additional_properties: false
  default: { files: 1, tasks: 2 }
  properties: { files: { type: integer }, tasks: { type: integer } }
words: { type: array, items: { type: string, secret: true } }
db:
  type: object
  properties: { host: { type: string }, word: { type: string, secret: true } }
users:
  type: array
  items:
    type: object
    properties:
      name: { type: string }
      mail: { type: string }
      admin: { type: boolean }
      word: { type: string, secret: true }
`,
  )?.entries,
  new NamedTypes(undefined, findings),
  findings,
);

const values = (text: string) => mapOf(parseDocument("f", `{${text}}`)?.value);
const merged = (current: string, changes: string) =>
  mergeInput({ input: CONTRACT, place: startOf("f") }, values(current), values(changes));
const NAMED = "users: [{name: a, admin: true, word: A}, {name: b, word: B}]";
const UNNAMED = "users: [{mail: a, word: A}, {mail: b, word: B}]";

Deno.test("mergeInput() changes only what is given, at any depth", () => {
  for (
    const [current = "", changes = "", expected = ""] of [
      ["port: 1, db: {host: h, word: W}", "", "port: 1, db: {host: h, word: W}"],
      ["db: {host: h, word: W}", "db: {host: i}", "db: {host: i, word: W}"],
      ["db: {host: h, word: W}", "db: {word: REDACTED}", "db: {host: h, word: W}"],
      [
        "port: 1, db: {host: h, word: W}",
        "port: null, db: {word: null}",
        "port: null, db: {host: h}",
      ],
      ["labels: {a: x, b: y}", "labels: {a: null, c: z}", "labels: {b: y, c: z}"],
      ["", "limits: {files: 3}", "limits: {files: 3, tasks: 2}"],
      ["limits: null", "limits: {files: null}", "limits: {tasks: 2}"],
      ["limits: {files: 3}", "limits: {files: 4}", "limits: {files: 4}"],
      ["limits: {files: 3, old: 1}", "limits: {old: null, tasks: null}", "limits: {files: 3}"],
      [NAMED, "users: [{name: b}, {name: c}]", "users: [{name: b, word: B}, {name: c}]"],
      [NAMED, "users: [{name: a}]", "users: [{name: a, word: A}]"],
      [NAMED, "users: [{name: a, word: null}]", "users: [{name: a}]"],
      [UNNAMED, "users: [{mail: b, word: REDACTED}]", "users: [{mail: b, word: B}]"],
      [UNNAMED, "users: [{mail: c}, {mail: b}]", "users: [{mail: c}, {mail: b, word: B}]"],
      [
        UNNAMED,
        "users: [{mail: c, word: REDACTED}, {mail: b}]",
        "users: [{mail: c, word: A}, {mail: b, word: B}]",
      ],
      [
        "labels: {a: REDACTED}",
        "db: {host: REDACTED.test}",
        "labels: {a: REDACTED}, db: {host: REDACTED.test}",
      ],
      ["words: [A, B]", "words: [REDACTED, REDACTED, C]", "words: [A, B, C]"],
    ]
  ) deepStrictEqual(merged(current, changes), values(expected), changes);
});

Deno.test("mergeInput() refuses to guess a secret, and never passes a mask on", () => {
  for (
    const [current = "", changes = ""] of [
      ["", "db: {word: REDACTED}"],
      ["", "db: {host: REDACTED}"],
      ["db: {word: W}", "db: {word: REDACTEDtyped}"],
      ["db: {word: REDACTED}", "db: {host: h}"],
      [NAMED, "users: [{name: c, word: REDACTED}, {name: b}]"],
      [UNNAMED, "users: [{mail: c, word: REDACTED}]"],
      ["words: [A, B]", "words: [REDACTED, C]"],
    ]
  ) throws(() => merged(current, changes), /has no stored value that can be kept/, changes);
});

Deno.test("currentInput() takes the newer of the applied input and the state", () => {
  for (
    const [applied = "", state = "", newer = "", expected = ""] of [
      ["port: 1", "port: 2", "", "port: 1"],
      ["port: 1", "port: 2", "port", "port: 2"],
      ["port: null", "port: 2", "", "port: null"],
      ["other: 1", "port: 2", "", "port: 2"],
      ["", "port: 10000", "", "port: 10000"],
      ["port: null", "port: 10000", "port", "port: 10000"],
      ["", "users: [a]", "users", ""],
      [NAMED, "users: [a]", "users", NAMED],
      [NAMED, "users: [{name: b}]", "users", "users: [{name: b, word: B}]"],
      ["db: {host: h, word: W}", "db: {host: i}", "db", "db: {host: i, word: W}"],
      ["labels: {a: x}", "labels: {b: y}", "labels", "labels: {b: y}"],
    ]
  ) {
    const stored = { applied: values(applied), newerState: [newer] };
    deepStrictEqual(
      currentInput(CONTRACT, stored, { value: values(state), references: [] }),
      values(expected),
      state,
    );
  }
});

Deno.test("a run replaces the stored input only in the fields that its scenario declares", () => {
  const stored = { applied: values("a: 1, b: 1, c: 1"), newerState: ["a", "c"] };
  deepStrictEqual(storedInputAfter(stored, ["b"]).newerState, ["a", "c", "b"]);
  const run = { scenario: "create", input: values("a: 2"), fields: ["a", "b"] };
  deepStrictEqual(storedInputAfter(stored, ["b"], run), {
    applied: values("a: 2, c: 1"),
    newerState: ["c"],
  });
  deepStrictEqual(
    storedInputAfter(stored, ["a", "b", "d"], { ...run, scenario: "converge" }).applied,
    values("a: 2, b: null, c: 1"),
  );
});

Deno.test("withoutSecrets() keeps references", () => {
  deepStrictEqual(
    withoutSecrets(CONTRACT, values('db: {word: "vault:a/b#c"}, users: [{name: a, word: A}]')),
    values('db: {word: "vault:a/b#c"}, users: [{name: a, word: REDACTED}]'),
  );
});
