// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { nextTick } from "../../../lib/base/tick.ts";
import { FrameReader } from "../../../lib/rpc/http2/frame_reader.ts";
import { Http2Code, PREFACE } from "../../../lib/rpc/http2/frames.ts";
import { Known } from "../../../lib/rpc/http2/hpack_decoder.ts";
import type { H2Stream } from "../../../lib/rpc/http2/h2_stream.ts";
import { withLimits } from "../../../lib/rpc/http2/limits.ts";
import { Session } from "../../../lib/rpc/http2/session.ts";
import { MessageQueue } from "../../../lib/rpc/stream/message_queue.ts";
import { OK, request, startProxy, UPGRADE } from "./testing.ts";

const MIB = 1024 * 1024;

/** A request as the API server received it. */
interface Heard {
  readonly stream: H2Stream;
  readonly line: string;
  readonly fields: string[];
  readonly reset: Promise<number>;
}

function startHttp2Proxy() {
  const proxy = startProxy("h2", 1000);
  const cleanup = new AsyncDisposableStack();
  const running: Promise<void>[] = [];
  cleanup.defer(async () => void await Promise.all(running));
  cleanup.defer(proxy[Symbol.asyncDispose]);
  const queue = new MessageQueue<Heard>({});
  const acceptHttp2 = async (): Promise<Session> => {
    const { stream } = await proxy.accept();
    const reader = new FrameReader(stream);
    while (reader.unreadBytes < PREFACE.length) ok(await reader.read());
    deepStrictEqual(reader.unread.slice(0, PREFACE.length), PREFACE);
    reader.skip(PREFACE.length);
    const session = new Session({
      stream,
      reader,
      isServer: true,
      limits: withLimits({ maxConcurrentStreams: 100 }),
      budget: { heldBytes: 0, maxHeldBytes: 0, unsentBytes: 0, maxUnsentBytes: 0 },
      events: {
        onStream: (stream, { known, fields }, endStream) => {
          const { promise: reset, resolve: onReset } = Promise.withResolvers<number>();
          stream.events = { ...stream.events, onReset };
          const line = `${known.slice(0, Known.Status).join(" ")}${endStream ? "" : " with body"}`;
          queue.push({ stream, line, fields, reset });
        },
      },
    });
    running.push(session.run());
    return session;
  };
  const heard = async (): Promise<Heard> => (await queue.next()).value as Heard;
  /** Sends a GET request and starts its response. */
  const get = async (user: string, connection: "new" | "open", ...reply: string[]) => {
    const client = await proxy.ask(request("GET /", user));
    if (connection === "new") await acceptHttp2();
    const server = await heard();
    server.stream.sendHeaders(undefined, [":status", "200", ...reply]);
    return { client, ...server };
  };
  const dispose = () => cleanup.disposeAsync();
  return Object.assign(proxy, { acceptHttp2, heard, get, [Symbol.asyncDispose]: dispose });
}

Deno.test("over HTTP/2, each request impersonates its own user and has no identity headers", async () => {
  await using proxy = startHttp2Proxy();
  const claims = ["X-Remote-User: root", "Cookie: a=b", "TE: gzip", "Connection: impersonate-user"];
  const client = await proxy.ask(request("GET /api?a=b", encodeURI("zoë"), "Accept: *", ...claims));
  await proxy.acceptHttp2();
  const first = await proxy.heard();
  strictEqual(first.line, "GET https /api?a=b k");
  const fieldsOf = (group: string) =>
    [
      ["x-forwarded-for", "127.0.0.1"],
      ["accept", "*"],
      ["impersonate-user", Buffer.from("zoë").toString("latin1")],
      ["impersonate-group", group],
      ["impersonate-group", "system:authenticated"],
    ].flat();
  deepStrictEqual(first.fields, fieldsOf("dev"));
  first.stream.sendTrailers(undefined, [":status", "204"]);
  strictEqual(await client.head(), "HTTP/1.1 204 No Content");
  proxy.groups.set("zoë", ["ops"]);
  await client.send(request("GET /", encodeURI("zoë"), "Accept: *"));
  deepStrictEqual((await proxy.heard()).fields, fieldsOf("ops"));
  for (const [code, field] of [[403, "Impersonate-User: root"], [400, ":path: /other"]] as const) {
    const refused = await proxy.ask(request("GET /", encodeURI("zoë"), field));
    ok((await refused.head()).startsWith(`HTTP/1.1 ${code} `));
  }
  proxy.groups.set("zoë", ["dev\r\nimpersonate-group: system:masters"]);
  match(await (await proxy.ask(request("GET /", encodeURI("zoë")))).head(), /500/);
  strictEqual(proxy.dialled.length, 1);
});

Deno.test("an HTTP/2 connection carries up to 100 requests of one account", async () => {
  await using proxy = startHttp2Proxy();
  await Promise.all(Array.from({ length: 101 }, () => proxy.ask(request("GET /", "ann"))));
  const sessions = [await proxy.acceptHttp2(), await proxy.acceptHttp2()];
  for (let count = 0; count < 101; count++) await proxy.heard();
  await proxy.get("root", "new");
  deepStrictEqual(sessions.map(({ streams }) => streams.size), [100, 1]);
  deepStrictEqual(proxy.dialled, ["one-a", "one-b", "one-a"]);
});

Deno.test("writes, upgrades, bodies and large headers stay on HTTP/1.1", async () => {
  await using proxy = startHttp2Proxy();
  await proxy.get("ann", "new");
  const texts = [
    request("DELETE /", "ann"),
    request("GET /exec", "ann", ...UPGRADE),
    request("GET /", "ann", "Content-Length: 1") + "x",
    request("GET /", "ann", `A: ${"b".repeat(20_000)}`),
  ];
  for (const text of texts) {
    const { heard } = await proxy.begin(text, "HTTP/1.1 200 OK\r\n\r\n");
    match(heard, /^\w+ \/\w* HTTP\/1.1\r\n[^]*impersonate-user: ann/);
  }
});

Deno.test("a client that does not read stalls only its own HTTP/2 stream", async () => {
  await using proxy = startHttp2Proxy();
  const text = "0123456789abcdef".repeat(MIB);
  const slow = await proxy.get("ann", "new");
  slow.stream.send(-1, Buffer.from(text), true);
  while (slow.stream.sendWindow > 0) await nextTick();
  // More than the window of the connection.
  const fast = await proxy.get("ann", "open", "content-length", String(text.length));
  fast.stream.send(-1, Buffer.from(text), true);
  await fast.client.head();
  ok(await fast.client.body(text.length) === text);
  ok(slow.stream.hasQueue, "the proxy has buffered the whole response");
  match(await slow.client.head(), /transfer-encoding: chunked/);
  ok(await slow.client.body("chunked") === text);
});

Deno.test("a broken HTTP/2 response never looks complete to the client", async () => {
  await using proxy = startHttp2Proxy();
  const cut = await proxy.get("ann", "new");
  cut.stream.send(-1, Buffer.from("begun"));
  cut.stream.reset(Http2Code.InternalError);
  await cut.client.head();
  await rejects(cut.client.body("chunked"), { code: "unavailable" });
  for (const body of ["1", "12345HTTP/1.1 200 OK"]) {
    const { client, stream } = await proxy.get("ann", "open", "content-length", "5");
    stream.send(-1, Buffer.from(body), true);
    await client.head();
    strictEqual(await client.body(), "");
  }
});

Deno.test("a read that HTTP/2 leaves unanswered is repeated over HTTP/1.1", async () => {
  await using proxy = startHttp2Proxy();
  const watch = await proxy.get("ann", "new");
  const failures: ((stream: H2Stream) => void)[] = [
    (stream) => stream.reset(Http2Code.RefusedStream),
    (stream) => stream.sendHeaders(undefined, [":status", "200 OK"]),
    (stream) => stream.sendHeaders(undefined, [":status", "200", "content-length", "-1"]),
    (stream) => stream.sendHeaders(undefined, [":status", "200", "a", "b\r\nc: d"]),
    (stream) => stream.send(-1, Buffer.from("no head")),
    (stream) => stream.session.writer.goaway(watch.stream.id, Http2Code.NoError, ""),
  ];
  for (const fail of failures) {
    const client = await proxy.ask(request("GET /again", "ann"));
    fail((await proxy.heard()).stream);
    const server = await proxy.accept();
    match(await server.head(), /^GET \/again HTTP\/1.1\r\n[^]*impersonate-user: ann/);
    await server.send(OK.replace("\r\n", "\r\nConnection: close\r\n"));
    match(await client.head(), /^HTTP\/1.1 200 OK\r\nConnection: close/);
  }
  // After GOAWAY, the watch continues and new requests get a new connection.
  await proxy.get("ann", "new");
  watch.stream.send(-1, Buffer.from("event"));
  watch.stream.sendTrailers(undefined, ["trailer", "dropped"]);
  await watch.client.head();
  strictEqual(await watch.client.body("chunked"), "event");
});

Deno.test("an HTTP/2 watch ends with its client, its token or its control plane", async () => {
  await using proxy = startHttp2Proxy();
  const [left, failed] = [await proxy.get("ann", "new"), await proxy.get("ann", "open")];
  const revoked = await proxy.get("root", "new");
  for (const { client } of [left, failed, revoked]) await client.head();
  left.client.close();
  strictEqual(await left.reset, Http2Code.Cancel);
  // With a pipelined request, the proxy no longer reads from the client.
  await revoked.client.send("GET");
  failed.stream.send(-1, Buffer.from("event."));
  strictEqual(await failed.client.until("."), "6\r\nevent");
  proxy.groups.delete("root");
  strictEqual(await revoked.reset, Http2Code.Cancel);
  strictEqual(await revoked.client.body(), "");
  proxy.failing.set("one-a", 0);
  await proxy.get("ann", "new");
  deepStrictEqual(proxy.dialled, ["one-a", "one-b", "one-b"]);
  proxy.nowMs += 60_000;
  strictEqual(await failed.client.body(), "\r\n");
});

Deno.test("an old or failing HTTP/2 connection takes no requests, and closes after its last", async () => {
  for (const cause of ["old", "failing"]) {
    await using proxy = startHttp2Proxy();
    const silent = await proxy.ask("GET");
    const watch = await proxy.get("ann", "new");
    await watch.client.head();
    if (cause === "failing") proxy.failing.set("one-a", 0);
    proxy.nowMs += cause === "old" ? 3_600_001 : 20_000;
    // The review that ends this client also drains the connection.
    await silent.body();
    proxy.failing.clear();
    await proxy.get("ann", "new");
    watch.stream.send(-1, Buffer.from("event"), true);
    strictEqual(await watch.client.body("chunked"), "event");
    const { session } = watch.stream;
    ok(session instanceof Session);
    while (!session.closed) await nextTick();
  }
});
