// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { setListeningTimeout, threadLag } from "../base/event_loop_lag.ts";
import { silentLogger } from "../base/log.ts";
import { RoundTrip } from "../base/round_trip.ts";
import { type Channel, createChannel } from "./client.ts";
import { ClientCall } from "./grpc/client_call.ts";
import { rawService } from "./grpc/service.ts";
import { createRpcServer } from "./server.ts";
import { dialTcp, listenTcp } from "./stream/tcp.ts";

const PATH = "/test.Slow/Echo";
const REQUEST = new Uint8Array([1]);
const SHORT = { timeoutMs: 10 };

/** Resolves when a call with a longer, fixed deadline has timed out. */
function fixedDeadline(): Promise<unknown> {
  return new Promise((onEnd) => new ClientCall(PATH, { timeoutMs: 60 }, { onMessage() {}, onEnd }));
}

/** A channel to a server that answers only after such a deadline. */
function connect(cleanup: AsyncDisposableStack, roundTrip: RoundTrip): Channel {
  const Echo = { unary: (request: Uint8Array) => fixedDeadline().then(() => request) };
  const server = createRpcServer({
    services: [rawService("test.Slow", { Echo })],
    log: silentLogger,
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const serving = server.serve(listener);
  const dial = () => dialTcp({ hostname: "127.0.0.1", port: listener.port });
  const channel = createChannel({ dial, authority: "test", roundTrip });
  cleanup.defer(async () => {
    channel.close();
    await server.drain(1_000);
    server.close();
    await serving;
    await fixedDeadline();
  });
  return channel;
}

Deno.test("a call's deadline follows the round-trip time, up to a limit", async () => {
  await using cleanup = new AsyncDisposableStack();
  const roundTrip = new RoundTrip();
  const channel = connect(cleanup, roundTrip);
  await channel.connect();
  roundTrip.noteEcho(performance.now() - 60_000);
  deepStrictEqual([roundTrip.extend(10), roundTrip.extend(40_000)], [30_000, 40_000]);
  deepStrictEqual([...await channel.rawCall(PATH, REQUEST, SHORT)], [1]);
});

Deno.test("a slow reply extends no deadline", async () => {
  const roundTrip = new RoundTrip();
  roundTrip.noteReply(performance.now() - 60_000);
  await rejects(roundTrip.measure(() => fixedDeadline().then((error) => Promise.reject(error))));
  strictEqual(roundTrip.extend(10), 10);
});

Deno.test("timeouts that blame a peer wait while the event loop lags, and expire afterwards", async () => {
  const expired: string[] = [];
  // The heartbeat is withdrawn and not recorded, so that other tests see no stall.
  threadLag.expectBeat(performance.now() - 1_000);
  const timeouts = [
    new Promise((onEnd) =>
      new ClientCall(PATH, SHORT, { onMessage() {}, onEnd }, { roundTrip: new RoundTrip() })
    )
      .then(() => expired.push("call")),
    new Promise<void>((expire) => setListeningTimeout(expire, 10)).then(() =>
      expired.push("timer")
    ),
  ];
  await fixedDeadline();
  threadLag.expectBeat(Infinity);
  deepStrictEqual(expired, []);
  await Promise.all(timeouts);
});
