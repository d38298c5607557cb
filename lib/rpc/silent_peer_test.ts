// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { silentLogger } from "../base/log.ts";
import { type ChannelOptions, createChannel } from "./client.ts";
import { rawService } from "./grpc/service.ts";
import { createRpcServer } from "./server.ts";
import type { ByteStream } from "./stream/stream.ts";
import { dialTcp, listenTcp } from "./stream/tcp.ts";

const VERSION = { path: "/test.Idle/Version", request: new Uint8Array() };

/** Calls `Wait`, which the server never answers, and passes a promise of its result to `run`. */
async function whileWaiting(
  options: Pick<ChannelOptions, "keepaliveMs" | "probe" | "limits">,
  wrap: (stream: ByteStream) => ByteStream,
  run: (
    ended: Promise<string>,
    untilProbed: (times: number) => Promise<void>,
    send: (message: Uint8Array) => Promise<void>,
  ) => Promise<void>,
): Promise<void> {
  let probes = 0;
  let onProbe = (): void => {};
  const service = rawService("test.Idle", {
    Version: {
      unary: (request) => {
        probes++;
        onProbe();
        return request;
      },
    },
    Wait: {
      clientStream: (_requests, { signal }) =>
        new Promise((resolve) => signal.addEventListener("abort", () => resolve(new Uint8Array()))),
    },
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({
    services: [service],
    log: silentLogger,
    limits: { minPingIntervalMs: 300_000 },
  });
  const serving = server.serve(listener);
  const channel = createChannel({
    dial: async (signal) =>
      wrap(await dialTcp({ hostname: "127.0.0.1", port: listener.port, signal })),
    authority: "test",
    ...options,
  });
  try {
    const waiting = channel.rawStream("/test.Idle/Wait");
    await waiting.send(new Uint8Array(1));
    const ended = waiting.messages.next().then(() => "ok", (error) => String(error.code));
    await run(ended, (times) =>
      new Promise((resolve) => {
        onProbe = () => probes >= times && resolve();
      }), async (message) => await waiting.send(message));
    channel.close();
    await ended;
  } finally {
    channel.close();
    await server.drain(1000);
    await serving;
  }
}

Deno.test("createChannel() probes with a call when the server limits PINGs", () =>
  whileWaiting({ keepaliveMs: 40, probe: VERSION }, (stream) => stream, async (ended, probed) => {
    // The same number of PINGs would have closed the connection.
    const first = await Promise.race([ended, probed(6)]);
    assert.equal(first, undefined);
  }));

for (const [how, options] of [["a PING", {}], ["a call", { probe: VERSION }]] as const) {
  Deno.test(`createChannel() detects a silent peer with ${how}`, async () => {
    let isCut = false;
    const cut = (inner: ByteStream): ByteStream => ({
      read: async (buffer) => {
        const count = await inner.read(buffer);
        return isCut && count !== null ? await inner.read(buffer) : count;
      },
      // After the cut, all writes are silently dropped.
      write: (data) => isCut ? Promise.resolve(data.length) : inner.write(data),
      closeWrite: () => inner.closeWrite(),
      close: () => inner.close(),
    });
    const limits = { keepaliveTimeoutMs: 200 };
    await whileWaiting({ keepaliveMs: 100, limits, ...options }, cut, async (ended) => {
      isCut = true;
      assert.equal(await ended, "unavailable");
    });
  });
}

Deno.test("createChannel() ends a call whose peer keeps its window closed", async () => {
  const limits = { windowStallMs: 200, prefaceTimeoutMs: 4000 };
  await whileWaiting({ limits }, (stream) => stream, async (ended, _probed, send) => {
    // The server does not read these messages, so the call's windows fill up.
    let isEnded = false;
    void ended.then(() => isEnded = true);
    while (!isEnded) await send(new Uint8Array(64 * 1024)).catch(() => ended);
    assert.equal(await ended, "unavailable");
  });
});
