// SPDX-License-Identifier: AGPL-3.0-or-later

import assert, { strictEqual } from "node:assert/strict";
import { silentLogger } from "../../base/log.ts";
import { Flag, Frame, Setting } from "./frames.ts";
import { createRpcServer } from "../server.ts";
import { rawService } from "../grpc/service.ts";
import { listenTcp } from "../stream/tcp.ts";
import { frame, message, RawPeer, request, settings, word } from "./testing_peer.ts";

const LARGE = "/test.Small/Large";
const LARGE_BYTES = 100_000;

/** The server's delay for a small window, minus the time by which its timers may fire early. */
const MOMENT_MS = 150;

async function withPeer(window: number, run: (peer: RawPeer) => Promise<void>): Promise<void> {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const services = [
    rawService("test.Small", { Large: { unary: () => new Uint8Array(LARGE_BYTES) } }),
  ];
  const server = createRpcServer({ services, log: silentLogger });
  const serving = server.serve(listener);
  const first = settings([Setting.InitialWindowSize, window]);
  const peer = await RawPeer.dial(listener.port, first);
  try {
    await peer.send(request(1, LARGE), message(1, new Uint8Array(0), true));
    await run(peer);
  } finally {
    peer.close();
    await server.drain(1000);
    await serving;
  }
}

/** The lengths of DATA frames that come before the answer to a PING. */
async function untilAnswered(peer: RawPeer): Promise<number[]> {
  await peer.send(frame(Frame.Ping, 0, 0, new Uint8Array(8)));
  const lengths: number[] = [];
  for (let found = await peer.next(); found !== undefined; found = await peer.next()) {
    if (found.type === Frame.Data) lengths.push(found.payload.length);
    if (found.type === Frame.Ping && found.flags === Flag.Ack) break;
  }
  return lengths;
}

function sum(lengths: readonly number[]): number {
  return lengths.reduce((all, length) => all + length, 0);
}

/** Counts the bytes that are sent without delay: they arrive before the answers to two PINGs. */
async function bytesAtOnce(peer: RawPeer): Promise<number> {
  return sum([...await untilAnswered(peer), ...await untilAnswered(peer)]);
}

/** Opens a window by one byte 50 times, and checks that at most one frame arrives per delay. */
async function openByBytes(peer: RawPeer, id: number, allowed: number): Promise<void> {
  const startMs = performance.now();
  const lengths: number[] = [];
  for (let opened = 0; opened < 50; opened++) {
    await peer.send(frame(Frame.WindowUpdate, 0, id, word(1)));
    lengths.push(...await untilAnswered(peer));
  }
  while (sum(lengths) < allowed) lengths.push(await dataBytes(peer));
  const moments = (performance.now() - startMs) / MOMENT_MS;
  assert.ok(lengths.length <= 1 + moments, `${lengths.length} frames in ${moments} moments`);
}

async function dataBytes(peer: RawPeer): Promise<number> {
  return (await peer.find(Frame.Data, 1))?.payload.length ?? 0;
}

Deno.test("one-byte updates of a stream's window are batched into few frames", async () => {
  await withPeer(1, async (peer) => {
    await openByBytes(peer, 1, 51);
  });
});

Deno.test("one-byte updates of the connection's window are batched into few frames", async () => {
  await withPeer(0x7fff_ffff, async (peer) => {
    for (let received = 0; received < 65_535;) received += await dataBytes(peer);
    await openByBytes(peer, 0, 50);
  });
});

Deno.test("a small window that grows large enough is used without delay", async () => {
  await withPeer(1, async (peer) => {
    await peer.send(frame(Frame.WindowUpdate, 0, 1, word(999)));
    strictEqual(await bytesAtOnce(peer), 1000);
  });
});

Deno.test("the last part of a message is sent without delay, however small it is", async () => {
  await withPeer(LARGE_BYTES + 4, async (peer) => {
    await peer.send(frame(Frame.WindowUpdate, 0, 0, word(LARGE_BYTES)));
    for (let received = 0; received < LARGE_BYTES + 4;) received += await dataBytes(peer);
    await peer.send(frame(Frame.WindowUpdate, 0, 1, word(1)));
    strictEqual(await bytesAtOnce(peer), 1);
  });
});
