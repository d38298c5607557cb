// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { cacheToken, findCachedToken } from "./token_cache.ts";

Deno.test("a cached token is not used with another bearer token than the one it came from", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const set = (name: string, value: string | undefined) =>
    value === undefined ? Deno.env.delete(name) : Deno.env.set(name, value);
  for (const name of ["HOME", "XDG_CONFIG_HOME", "BATUTA_TOKEN"]) {
    cleanup.adopt(Deno.env.get(name), (before) => set(name, before));
    set(name, home);
  }
  const holder = { endpoint: "http://127.0.0.1:1", user: "prod-ci" };
  const token = `header.${btoa(JSON.stringify({ exp: Date.now() / 1000 + 3600 }))}.signature`;
  const findWith = (bearer: string | undefined) => {
    set("BATUTA_TOKEN", bearer);
    return findCachedToken(holder);
  };
  set("BATUTA_TOKEN", "first");
  await cacheToken(holder, token);
  strictEqual(await findWith("first\r\n"), token);
  strictEqual(await findWith(undefined), token);
  strictEqual(await findWith("second"), undefined);
});
