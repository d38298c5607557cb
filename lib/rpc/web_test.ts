// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { SEED } from "../base/testing_seed.ts";
import { CodedError } from "../base/errors.ts";
import { silentLogger } from "../base/log.ts";
import { rawService } from "./grpc/service.ts";
import { framed, readWebReply, WEB } from "./grpc/testing_web.ts";
import type { Limits } from "./http2/limits.ts";
import { createRpcServer } from "./server.ts";
import type { ByteStream } from "./stream/stream.ts";
import { listenTcp } from "./stream/tcp.ts";

function serve(limits: Partial<Limits> = {}) {
  const seen = { open: 0, sent: 0, faults: [] as unknown[], cancel: Promise.withResolvers<void>() };
  const service = rawService("t.T", {
    Echo: { unary: (request) => request },
    Break: {
      async *serverStream(request, call) {
        call.setHeader("x-head", "a");
        call.setTrailer("x-tail", "b");
        yield request;
        throw new CodedError("notFound", "нет\r\ngrpc-status: 0");
      },
    },
    Wait: {
      serverSink(request, call, sink) {
        sink.send(request);
        call.onCancel(seen.cancel.resolve);
        return new Promise(() => {});
      },
    },
    Flood: {
      async serverSink(_, call, sink) {
        call.onCancel(seen.cancel.resolve);
        while (!call.cancelled && seen.sent++ < 1000) await sink.send(new Uint8Array(65_536));
      },
    },
  });
  const server = createRpcServer({
    services: [service],
    web: () => ({ "x-more": "yes" }),
    limits,
    log: { ...silentLogger, error: (_, fields) => void seen.faults.push(fields) },
    observer: { callStarted: () => void seen.open++, callEnded: () => void seen.open-- },
  });
  /** Sends bytes in pieces and returns the response. With `stays`, the client never half-closes. */
  const exchange = async (
    bytes: Uint8Array,
    { piece = 4096, stays = false, reads = true } = {},
  ): Promise<string> => {
    const closed = Promise.withResolvers<null>();
    let [at, answer] = [0, ""];
    const stream: ByteStream = {
      read(buffer) {
        if (at === bytes.length) return stays ? closed.promise : Promise.resolve(null);
        const part = bytes.subarray(at, at + Math.min(piece, buffer.length));
        buffer.set(part);
        at += part.length;
        return Promise.resolve(part.length);
      },
      write(data) {
        if (!reads) return closed.promise.then(() => Promise.reject(new Error("closed")));
        answer += Buffer.from(data).toString("latin1");
        return Promise.resolve(data.length);
      },
      closeWrite: () => Promise.resolve(),
      close: () => closed.resolve(null),
    };
    await server.handle({ stream, remoteAddress: "127.0.0.1", remotePort: 1 });
    return answer;
  };
  return { server, seen, exchange };
}

function post(method: string, body: Buffer, ...headers: string[]): Buffer {
  const isChunked = headers.includes(CHUNKED);
  const head = [
    `POST /t.T/${method} HTTP/1.1`,
    "Host: t",
    "Content-Type: application/grpc-web",
    ...headers,
  ];
  const text = body.toString("latin1");
  const rest = isChunked
    ? ["", body.length.toString(16), text, "0", "", ""]
    : [`Content-Length: ${body.length}`, "", text];
  return Buffer.from([...head, ...rest].join("\r\n"), "latin1");
}

const CHUNKED = "Transfer-Encoding: chunked";
const CLOSE = "Connection: close";

for (const http2 of [false, true]) {
  Deno.test(`gRPC-web over ${http2 ? "HTTP/2" : "HTTP/1.1"}: replies, failures, limits, leaving`, async () => {
    const { server, seen } = serve({ maxMessageBytes: 2 << 20 });
    const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
    const serving = server.serve(listener);
    await using _ = { [Symbol.asyncDispose]: () => server.drain(1000).then(() => serving) };
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const call = (name: string, body = framed("a"), headers = {}) =>
      fetch(`http://127.0.0.1:${listener.port}/t.T/${name}`, {
        client,
        method: "POST",
        body,
        headers: { ...WEB, ...headers },
      });
    for (const size of [0, 1, 70_000, 2 << 20]) {
      const message = Buffer.alloc(size, "0123456");
      const reply = await readWebReply(await call("Echo", framed(message)));
      deepStrictEqual(reply, { messages: [message], code: 0, trailers: "grpc-status: 0\r\n" });
    }
    const broken = await call("Break");
    deepStrictEqual(["x-head", "x-more"].map((name) => broken.headers.get(name)), ["a", "yes"]);
    match(await broken.text(), /grpc-status: 5\r\ngrpc-message: [ -~]+\r\nx-tail: b\r\n$/);
    const codeOf = async (...args: Parameters<typeof call>) =>
      (await readWebReply(await call(...args))).code;
    strictEqual(await codeOf("Missing"), 12);
    strictEqual(await codeOf("Echo", Buffer.of(0, 1, 0, 0, 0)), 8);
    strictEqual(await codeOf("Echo", Buffer.of(0, 0, 0, 0, 9, 1)), 13);
    strictEqual(await codeOf("Echo", Buffer.of()), 13);
    const waiting = (await call("Wait")).body?.getReader();
    ok((await waiting?.read())?.value?.length);
    await waiting?.cancel();
    await seen.cancel.promise;
    strictEqual(await codeOf("Wait", framed(), { "grpc-timeout": "1m" }), 4);
    const text = await call("Echo", framed(), { "content-type": "application/grpc-web-text" });
    await text.body?.cancel();
    ok(!text.ok);
    deepStrictEqual([seen.open, seen.faults], [0, []]);
  });
}

Deno.test("consecutive calls share a connection, however their bytes are split", async () => {
  const bytes = Buffer.concat([
    post("Echo", framed("one"), CHUNKED),
    // The body of a rejected call must not be parsed as a request.
    post("Missing", post("Echo", framed("hidden"))),
    post("Echo", framed("two"), CLOSE),
  ]);
  for (const piece of [1, 2, 7, 100, 4096]) {
    const answer = await serve().exchange(bytes, { piece, stays: true });
    deepStrictEqual(answer.match(/one|two|hidden|status: \d+/g), [
      "one",
      "status: 0",
      "status: 12",
      "two",
      "status: 0",
    ]);
  }
});

Deno.test("a client that does not read causes backpressure, and a stalled client is disconnected", async () => {
  const { seen, exchange } = serve({ writeStallMs: 20 });
  const impatient = serve({ requestStallMs: 20 });
  // The server's timers do not keep the process alive.
  const alive = setInterval(() => {}, 1000);
  await Promise.all([
    exchange(post("Flood", framed()), { stays: true, reads: false }),
    impatient.exchange(post("Echo", framed("half")).subarray(0, -2), { stays: true }),
    seen.cancel.promise,
  ]).finally(() => clearInterval(alive));
  ok(seen.sent <= 3, String(seen.sent));
  deepStrictEqual([seen.open, impatient.seen.open], [0, 0]);
});

Deno.test("corrupted calls close their connection and release all buffers", async () => {
  const first = SEED;
  const room = 64 * 1024;
  const { seen, exchange } = serve({ maxTotalBufferBytes: room, maxTotalUnsentBytes: room });
  for (let seed = first; seed < first + Number(Deno.env.get("BATUTA_SEEDS") ?? 300); seed++) {
    const dice = createHash("sha512").update(String(seed)).digest();
    let thrown = 0;
    const below = (bound: number) => dice.readUInt16BE(2 * thrown++) % bound;
    const request = () =>
      post(
        ["Echo", "Break", "Missing"][below(3)] ?? "",
        framed("x".repeat(below(40))),
        ...below(2) ? [CHUNKED] : [],
      );
    const bytes = Buffer.concat([request(), request()]);
    for (let left = below(4); left > 0; left--) bytes[below(bytes.length)] = below(256);
    await exchange(bytes.subarray(0, bytes.length - below(2) * below(50)), {
      piece: 1 + below(90),
    });
    deepStrictEqual([seen.open, seen.faults], [0, []], `BATUTA_SEED=${seed}`);
  }
  // This message needs the whole buffer budget, so any leak would make it fail.
  const whole = await exchange(post("Echo", framed("x".repeat(room)), CLOSE), { stays: true });
  match(whole.slice(-100), /grpc-status: 0\r\n$/);
});
