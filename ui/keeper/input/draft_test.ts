// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Contract } from "../api/replies.ts";
import { changesOf, draftOf, inputOf } from "./draft.ts";

const TEXT = { type: "string" };
const SECRET = { type: "string", secret: true };
const CONTRACT: Contract = {
  constructor: TEXT,
  motto: { type: "string", allow_empty: true, default: "hello" },
  port: { type: "integer", default: 80, prefill_from_state: "state.web.port" },
  ratio: { type: "number" },
  tls: { type: "boolean" },
  password: { type: "string", secret: true, prefill_from_state: "state.password" },
  license: { type: "string", default: "vault:secret/app#license" },
  pair: { type: "array", items: TEXT, enum: [["a", "b"]] },
  users: { type: "array", items: { type: "object", properties: { name: TEXT, key: SECRET } } },
  db: { type: "object", properties: { host: TEXT, key: SECRET } },
  labels: { type: "object", additional_properties: true },
  limits: { type: "object", properties: { files: { type: "integer", default: 1024 } } },
};

Deno.test("a form sends the values that it was filled with, and no defaults", () => {
  deepStrictEqual(inputOf(CONTRACT, draftOf(CONTRACT)), {});
  const given = {
    constructor: "5",
    motto: "",
    port: 0,
    ratio: -1.5e-7,
    tls: false,
    pair: ["a", "b"],
    users: [{ name: " two\nlines " }, {}],
    labels: { number: 1, digits: "1", word: "a", nested: { list: [true] }, quoted: '"' },
    limits: {},
  };
  deepStrictEqual(inputOf(CONTRACT, draftOf(CONTRACT, given)), given);
});

Deno.test("a form starts with the state, but never with a secret or a masked value", () => {
  const state = { web: { port: 8080 }, password: "plain" };
  deepStrictEqual(inputOf(CONTRACT, draftOf(CONTRACT, {}, state)), { port: 8080 });
  deepStrictEqual(inputOf(CONTRACT, draftOf(CONTRACT, {}, { web: { port: "REDACTED" } })), {});
});

Deno.test("text that is no decimal number is sent as text, for the Keeper to refuse", () => {
  for (
    const [text, port] of [[" +81 ", 81], ["0x10", "0x10"], ["1,5", "1,5"], [
      "1e999",
      "1e999",
    ]] as const
  ) {
    deepStrictEqual(inputOf(CONTRACT, { properties: { port: text }, entries: [] }), { port });
  }
});

Deno.test("a form for converge sends only what was changed, at any depth", () => {
  const current = {
    port: 8443,
    password: "REDACTED",
    db: { host: "a", key: "REDACTED" },
    labels: { a: 1, b: 2 },
    users: [{ name: "a", key: "ssh REDACTED" }, { name: "b", key: "REDACTED" }],
  };
  deepStrictEqual(changesOf(CONTRACT, draftOf(CONTRACT, current), current), {});
  const edited = draftOf(CONTRACT, {
    port: 80,
    ratio: 2,
    db: { host: "b", key: "REDACTED" },
    labels: { b: 2 },
    users: [{ name: "a", key: "REDACTED" }, { name: "b" }],
  });
  deepStrictEqual(changesOf(CONTRACT, edited, current), {
    port: null,
    ratio: 2,
    password: null,
    db: { host: "b" },
    labels: { a: null },
    users: [{ name: "a", key: "REDACTED" }, { name: "b", key: null }],
  });
});

Deno.test("a form for converge removes a key of an object's default explicitly", () => {
  const contract = {
    sizes: { type: "object", additional_properties: true, default: { a: 1, b: 2 } },
  };
  deepStrictEqual(changesOf(contract, draftOf(contract), {}), {});
  deepStrictEqual(changesOf(contract, draftOf(contract, { sizes: { b: 2, c: 3 } }), {}), {
    sizes: { a: null, c: 3 },
  });
});
