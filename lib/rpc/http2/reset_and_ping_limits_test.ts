// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { silentLogger } from "../../base/log.ts";
import { createRpcServer } from "../server.ts";
import { rawService } from "../grpc/service.ts";
import { listenTcp } from "../stream/tcp.ts";
import { Frame, Http2Code } from "./frames.ts";
import type { Limits } from "./limits.ts";
import { frame, message, RawPeer, request, word } from "./testing_peer.ts";

const ECHO = "/test.Echo/Echo";

const SERVICE = rawService("test.Echo", {
  Echo: { unary: (bytes) => bytes },
  Take: {
    clientStream: async (_requests, { signal }) => {
      await untilAborted(signal);
      return new Uint8Array();
    },
  },
  Watch: {
    serverStream: async function* (bytes, { signal }) {
      yield bytes;
      await untilAborted(signal);
    },
  },
});

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener("abort", () => resolve()));
}

/** Connects a raw peer to a server with some limits, runs, and closes both. */
async function withPeer(
  limits: Partial<Limits>,
  run: (peer: RawPeer) => Promise<void>,
): Promise<void> {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [SERVICE], log: silentLogger, limits });
  const serving = server.serve(listener);
  try {
    const peer = await RawPeer.dial(listener.port);
    await run(peer).finally(() => peer.close());
  } finally {
    await server.drain(1000);
    await serving;
  }
}

const ping = frame(Frame.Ping, 0, 0, new Uint8Array(8));

for (
  const [what, path, hasTrailers] of [
    ["watches", "/test.Echo/Watch", false],
    ["calls that were answered in full", ECHO, true],
  ] as const
) {
  Deno.test(`maxResetsPer10s does not count ${what}`, async () => {
    await withPeer({ maxResetsPer10s: 50 }, async (peer) => {
      for (let round = 0; round < 10; round++) {
        const ids = Array.from({ length: 50 }, (_, at) => (round * 50 + at) * 2 + 1);
        const requests = ids.map((id) => [request(id, path), message(id, new Uint8Array(1), true)]);
        await peer.send(...requests.flat());
        for (const id of ids) {
          assert.ok(await peer.find(hasTrailers ? Frame.Headers : Frame.Data, id), "still there");
        }
        await peer.send(...ids.map((id) => frame(Frame.RstStream, 0, id, word(Http2Code.Cancel))));
      }
      await peer.send(request(9001, ECHO), message(9001, new Uint8Array(1), true));
      assert.ok(await peer.find(Frame.Data, 9001));
    });
  });
}

for (const hasCall of [true, false]) {
  const name = hasCall ? "with" : "without";
  Deno.test(`minPingIntervalMs ends a connection ${name} calls that probes too often`, async () => {
    await withPeer({ minPingIntervalMs: 300_000 }, async (peer) => {
      if (hasCall) await peer.send(request(1, "/test.Echo/Take"));
      await peer.send(ping, ping, ping);
      for (let at = 0; at < 3; at++) {
        assert.ok(await peer.find(Frame.Ping), "an early one is let be");
      }
      await peer.send(ping);
      const goaway = await peer.find(Frame.Goaway);
      assert.equal(goaway?.payload[7], Http2Code.EnhanceYourCalm);
      assert.equal(new TextDecoder().decode(goaway?.payload.subarray(8)), "too_many_pings");
    });
  });
}
