// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { connectOrigins } from "./origin.ts";
import { HURRIED, startOrigin } from "./testing.ts";

const AT = { host: "a.io", name: "app" };

Deno.test("tags() reads every page with a token", async () => {
  await using origin = startOrigin();
  const tags = ["a", "b", "c", "d", "e"];
  for (const tag of tags) origin.push(`app:${tag}`, {});
  deepStrictEqual(await connectOrigins(() => origin).tags(AT, HURRIED.signal), tags);
});

Deno.test("tags() gives up on pages that never end", async () => {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => Response.json({ tags: null }, { headers: { link: '</?last=a>; rel="next"' } }),
  );
  const origins = connectOrigins(() => ({ url: `http://127.0.0.1:${server.addr.port}` }));
  await rejects(origins.tags(AT, HURRIED.signal), /more than 100 pages/);
});
