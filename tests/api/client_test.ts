// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// What a proxy or the network can do to the JSON client. `json_api_test.ts` has a real server.

import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import { createClient } from "../../client/client.js";

function clientOf(reply: Response, token = "token") {
  return createClient({ url: "http://batuta.test", token, fetch: () => Promise.resolve(reply) });
}

Deno.test("the client reads a stream that is split at every byte, up to its error", async () => {
  const text = '{"id":"é"}\n\n{"id":"b"}\n{"error":{"code":"unavailable","message":"stopping"}}\n';
  const bytes = [...new TextEncoder().encode(text)].map((byte) => Uint8Array.of(byte));
  const client = clientOf(new Response(ReadableStream.from(bytes)));
  const events: unknown[] = [];
  await rejects(async () => {
    for await (const event of client.watchProgress("one")) events.push(event);
  }, { code: "unavailable", message: "stopping" });
  deepStrictEqual(events, [{ id: "é" }, { id: "b" }]);
});

Deno.test("the client reports the error page of a proxy as unavailable", async () => {
  const client = clientOf(new Response("<html>", { status: 502 }));
  await rejects(client.progress("one"), { code: "unavailable", status: 502, message: "HTTP 502" });
});

Deno.test("the client refuses names that select another route, and quotes no invalid token", async () => {
  const client = clientOf(new Response(), "hunter\n2");
  for (const name of ["", ".", ".."]) throws(() => client.progress(name), /not a valid name/);
  await rejects(client.progress("one"), { message: "The token has invalid characters" });
});
