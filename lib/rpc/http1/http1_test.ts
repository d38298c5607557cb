// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { silentLogger } from "../../base/log.ts";
import { busy } from "../../base/testing_ticks.ts";
import { nextTick } from "../../base/tick.ts";
import { createRpcServer } from "../server.ts";
import { yieldIfBusy } from "../stream/fair_scheduling.ts";
import { listenTcp } from "../stream/tcp.ts";
import type { HttpRoutes } from "./routes.ts";

const http: HttpRoutes = {
  "POST /echo": ({ contentType, body }) => (
    { status: 200, contentType, body, headers: { "set-cookie": ["a=1", "b=2"] } }
  ),
  "/healthz": () => ({ status: 200, contentType: "text/plain", body: "ok\n" }),
  "/later": () => Promise.resolve({ status: 503, contentType: "text/plain", body: "no\n" }),
  "/broken": () => {
    throw new Error("the secret is 42");
  },
};

/** Sends bytes to a server and returns all that it answers. */
async function exchange(text: string): Promise<string> {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [], log: silentLogger, http });
  const serving = server.serve(listener);
  const connection = await Deno.connect({ hostname: "127.0.0.1", port: listener.port });
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
  await connection.closeWrite();
  let answer = "";
  const buffer = new Uint8Array(4096);
  const decoder = new TextDecoder();
  for (let read = await connection.read(buffer); read !== null;) {
    answer += decoder.decode(buffer.subarray(0, read));
    read = await connection.read(buffer);
  }
  connection.close();
  server.close();
  await serving;
  return answer;
}

const HOST = "\r\nhost: x\r\n";
const CASES: readonly (readonly [name: string, request: string, status: RegExp, body: string])[] = [
  ["a GET", `GET /healthz HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 200 OK\r\n/, "ok\n"],
  [
    "a POST in chunks",
    `POST /echo HTTP/1.1${HOST}transfer-encoding: chunked\r\n\r\n2;x\r\nhe\r\n1\r\ny\r\n0\r\na: b\r\n\r\n`,
    /^HTTP\/1.1 200 /,
    "hey",
  ],
  [
    "a chunk that is longer than it says",
    `POST /echo HTTP/1.1${HOST}transfer-encoding: chunked\r\n\r\n2\r\nhey\r\n0\r\n\r\n`,
    /^HTTP\/1.1 400 /,
    "Bad Request\n",
  ],
  ["a query", `GET /healthz?x=1 HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 200 /, "ok\n"],
  [
    "HTTP/1.0",
    "GET /healthz HTTP/1.0\r\n\r\n",
    /^HTTP\/1.1 200 .*\r\n.*connection: close/s,
    "ok\n",
  ],
  ["a HEAD", `HEAD /healthz HTTP/1.1${HOST}\r\n`, /content-length: 3\r\n\r\n$/, ""],
  ["a handler that fails", `GET /later HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 503 /, "no\n"],
  [
    "a handler that throws",
    `GET /broken HTTP/1.1${HOST}\r\n`,
    /^HTTP\/1.1 500 /,
    "Internal Server Error\n",
  ],
  ["an unknown path", `GET /none HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 404 /, "Not Found\n"],
  ["a prototype's name", `GET /__proto__ HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 404 /, "Not Found\n"],
  ["a DELETE", `DELETE /healthz HTTP/1.1${HOST}\r\n`, /^HTTP\/1.1 405 /, "Method Not Allowed\n"],
  ["no host", "GET /healthz HTTP/1.1\r\n\r\n", /^HTTP\/1.1 400 /, "Bad Request\n"],
  [
    "a bad header",
    `GET /healthz HTTP/1.1${HOST}bad header\r\n\r\n`,
    /^HTTP\/1.1 400 /,
    "Bad Request\n",
  ],
  [
    "a body",
    `GET /healthz HTTP/1.1${HOST}content-length: 5\r\n\r\nhello`,
    /^HTTP\/1.1 413 /,
    "Content Too Large\n",
  ],
  [
    "a chunked body",
    `GET /healthz HTTP/1.1${HOST}transfer-encoding: chunked\r\n\r\n0\r\n\r\n`,
    /^HTTP\/1.1 413 /,
    "Content Too Large\n",
  ],
  [
    "a long header",
    `GET /healthz HTTP/1.1${HOST}x: ${"v".repeat(17_000)}\r\n\r\n`,
    /^HTTP\/1.1 431 /,
    "Request Header Fields Too Large\n",
  ],
];

for (const [name, request, status, body] of CASES) {
  Deno.test(`createRpcServer() answers ${name} in HTTP/1.1`, async () => {
    const answer = await exchange(request);
    assert.match(answer, status);
    assert.equal(answer.slice(answer.indexOf("\r\n\r\n") + 4), body);
    assert.ok(!answer.includes("42"));
  });
}

Deno.test("createRpcServer() reuses an HTTP/1.1 connection for consecutive requests", async () => {
  const request = `GET /healthz HTTP/1.1${HOST}\r\n`;
  const answer = await exchange(
    request + request + `GET /none HTTP/1.1${HOST}connection: close\r\n\r\n`,
  );
  assert.equal(answer.match(/HTTP\/1.1 200 OK/g)?.length, 2);
  assert.equal(answer.match(/HTTP\/1.1 404 /g)?.length, 1);
});

Deno.test("requests on an established HTTP/1.1 connection overtake low-priority work", async () => {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [], log: silentLogger, http });
  const serving = server.serve(listener);
  using connection = await Deno.connect({ hostname: "127.0.0.1", port: listener.port });
  const ask = async (): Promise<void> => {
    await connection.write(new TextEncoder().encode(`GET /healthz HTTP/1.1${HOST}\r\n`));
    const buffer = new Uint8Array(4096);
    for (let reply = ""; !reply.endsWith("ok\n");) {
      const count = await connection.read(buffer);
      assert.ok(count !== null, "the server closed the connection");
      reply += new TextDecoder().decode(buffer.subarray(0, count));
    }
  };
  await ask();
  // Uses up the time slice, so that further work is queued.
  while (yieldIfBusy() === undefined) busy(0.05);
  // By default, a busy runtime polls its sockets only every 61st tick.
  let [left, workMs] = [4_000, 2.5];
  const backlog = Array.from({ length: left }, async () => {
    await yieldIfBusy();
    busy(workMs);
    left--;
  });
  for (let count = 0; count < 3; count++) {
    // A request that directly follows a reply has low priority.
    for (const before = left; left === before && left > 0;) await nextTick();
    await ask();
  }
  const overtaken = left;
  workMs = 0;
  await Promise.all(backlog);
  server.close();
  await serving;
  assert.ok(overtaken > 0, "the requests waited for all queued work");
});

Deno.test("createRpcServer() does not reply to bytes that are not HTTP", async () => {
  assert.equal(await exchange("\x16\x03\x01 hello\r\n\r\n"), "");
});

Deno.test("createRpcServer() takes bodies up to its limit in both versions of HTTP", async () => {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [], log: silentLogger, http });
  const serving = server.serve(listener);
  for (const http2 of [false, true]) {
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const post = async (body: string) => {
      const url = `http://127.0.0.1:${listener.port}/echo`;
      const reply = await fetch(url, { client, method: "POST", body });
      return [reply.status, reply.headers.getSetCookie(), await reply.text()];
    };
    const largest = "ü".repeat(16 * 1024);
    assert.deepEqual(await post(largest), [200, ["a=1", "b=2"], largest]);
    assert.deepEqual(await post(`${largest}!`), [413, [], "Content Too Large\n"]);
  }
  server.close();
  await serving;
});
