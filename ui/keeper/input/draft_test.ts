// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Contract } from "../api/replies.ts";
import { draftOf, inputOf, inputOver } from "./draft.ts";

const TEXT = { type: "string" };
const CONTRACT: Contract = {
  constructor: TEXT,
  motto: { type: "string", allow_empty: true, default: "hello" },
  port: { type: "integer", default: 80, prefill_from_state: "state.web.port" },
  ratio: { type: "number" },
  tls: { type: "boolean" },
  password: { type: "string", secret: true, prefill_from_state: "state.password" },
  license: { type: "string", default: "vault:secret/app#license" },
  pair: { type: "array", items: TEXT, enum: [["a", "b"]] },
  users: { type: "array", items: { type: "object", properties: { name: TEXT, key: TEXT } } },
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
  const earlier = { users: [{ name: "ann", key: "ssh REDACTED" }] };
  deepStrictEqual(inputOf(CONTRACT, draftOf(CONTRACT, earlier, state)), {
    port: 8080,
    users: [{ name: "ann" }],
  });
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

Deno.test("a form that reuses earlier values sends only what was changed", () => {
  const reused = { port: 8443, password: "REDACTED", users: [{ name: "a", key: "REDACTED" }] };
  const draft = draftOf(CONTRACT, reused);
  deepStrictEqual(inputOver(CONTRACT, draft, reused), {});
  const properties = { ...draft.properties, port: "80", password: "new", ratio: "2" };
  deepStrictEqual(inputOver(CONTRACT, { ...draft, properties }, reused), {
    port: null,
    ratio: 2,
    password: "new",
  });
});
