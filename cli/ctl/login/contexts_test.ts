// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { type Contexts, getCa, getContext, parseContexts, withContext } from "./contexts.ts";

const KEY = { identity: "ann@example.org", armored: "secret", untilMs: 1 };

/** As release 0.2.0 writes it. */
const RELEASED = parseContexts(
  JSON.stringify({
    current: "https://a.test:8443",
    servers: {
      "https://a.test:443": { ca: "A" },
      "https://a.test:8443": { ca: "B", key: KEY },
      "http://a.test:8443": {},
      "https://[fd00::1]:443": {},
    },
  }),
  "logins.json",
);

const namesOf = ({ contexts }: Contexts): string[] => contexts.map(({ name }) => name);

Deno.test("the logins of release 0.2.0 are contexts with distinct names", () => {
  deepStrictEqual(namesOf(RELEASED), ["a.test", "a.test-8443", "a.test-8443-2", "fd00-1"]);
  deepStrictEqual(getContext("a.test-8443", RELEASED), {
    name: "a.test-8443",
    server: RELEASED.current,
    ca: "B",
    key: KEY,
  });
});

Deno.test("a default name never takes a name that the user chose", () => {
  const servers = { "https://a:1": {}, "https://b:1": { name: "a" } };
  deepStrictEqual(namesOf(parseContexts(JSON.stringify({ servers }), "")), ["a-1", "a"]);
});

Deno.test("a context keeps its name at the next login, and no name points to two servers", () => {
  const named = withContext(RELEASED, "https://a.test:443", { name: "prod" });
  const again = withContext(named, "https://a.test:443", { key: KEY });
  deepStrictEqual(namesOf(again), ["prod", ...namesOf(RELEASED).slice(1)]);
  strictEqual(getContext("prod", again).key, KEY);
  throws(() => withContext(again, "https://b:1", { name: "prod" }), /for https:\/\/a.test:443/);
  for (const name of ["", "-a", "a b", "https://b"]) {
    throws(() => withContext(again, "https://b:1", { name }), { code: "invalidArgument" });
  }
  throws(() => getContext("prdo", again), /the contexts are prod, a.test-8443/);
});

Deno.test("a damaged file is reported without its content", () => {
  throws(
    () => parseContexts('{"servers": secret', "logins.json"),
    ({ message }) => /"logins.json".*not valid JSON/.test(message) && !/secret/.test(message),
  );
});

Deno.test("the CA is that of the named or the current context", () => {
  const saved = withContext(RELEASED, "https://c:1", { name: "public" });
  strictEqual(getCa(undefined, RELEASED), "B");
  strictEqual(getCa("a.test-8443", saved), "B");
  throws(() => getCa("public", saved), /has no CA of its own/);
  throws(() => getCa(undefined, { contexts: [] }), /batuta ctl login URL/);
});
