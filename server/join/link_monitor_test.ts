// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { listeningFrom } from "../../lib/base/testing_clock.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import type { PeerStats } from "../../link/peers.ts";
import { Link } from "../../resources/link/link.ts";
import { createLinkMonitor } from "./link_monitor.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const START_MS = 1_700_000_000_000;

/** A monitor that polls once, and again for each call of `look`. */
async function startFixture() {
  const state = await openState({ store: openMemoryStore() });
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "key-1" } });
  const stats = new Map<string, PeerStats>();
  const looks: (readonly string[])[] = [];
  const sleeps: number[] = [];
  const time = { nowMs: START_MS, listening: listeningFrom(START_MS) };
  const stop = new AbortController();
  let wake = (): void => {};
  let slept = Promise.withResolvers<void>();
  const monitor = createLinkMonitor({
    state,
    peers: {
      put: () => Promise.resolve(),
      remove: () => Promise.resolve(),
      stats: (ids) => {
        looks.push(ids ?? []);
        return Promise.resolve(
          new Map(stats.entries().filter(([id]) => ids?.includes(id) ?? true)),
        );
      },
    },
    clock: {
      nowMs: () => time.nowMs,
      listening: () => time.listening,
      sleep: (ms, signal) => {
        sleeps.push(ms);
        slept.resolve();
        return new Promise((resolve) => {
          wake = resolve;
          signal?.addEventListener("abort", () => resolve(), { once: true });
        });
      },
    },
  });
  const running = monitor.run(stop.signal);
  await Promise.race([slept.promise, running]);
  return {
    state,
    monitor,
    stats,
    looks,
    sleeps,
    time,
    look: async () => {
      slept = Promise.withResolvers();
      wake();
      await Promise.race([slept.promise, running]);
    },
    [Symbol.asyncDispose]: async () => {
      stop.abort();
      await running;
      await state.close();
    },
  };
}

function peer(publicKey: string, lastHandshakeMs: number, receivedBytes = 0): PeerStats {
  return { publicKey, lastHandshakeMs, endpoint: "", receivedBytes, sentBytes: 0 };
}

Deno.test("silentMs() counts from the admission of a key without a handshake", async () => {
  await using fixture = await startFixture();
  const { monitor, stats, time } = fixture;
  stats.set(ID, peer("key-1", START_MS));
  time.nowMs += 3_600_000;
  await fixture.look();
  strictEqual(monitor.silentMs(ID), 3_600_000);
  monitor.expect(ID, "key-2");
  strictEqual(monitor.silentMs(ID), 0);
  time.nowMs += 1_000;
  // A repeated join request with the same key does not count as tunnel activity.
  monitor.expect(ID, "key-2");
  strictEqual(monitor.silentMs(ID), 1_000);
  stats.set(ID, peer("key-2", time.nowMs));
  await fixture.look();
  time.nowMs += 2_000;
  strictEqual(monitor.silentMs(ID), 2_000);
});

Deno.test("a peer is down after 275 s without a handshake", async () => {
  await using fixture = await startFixture();
  const { state, stats, time } = fixture;
  const isConnected = () => peekResource(state, Link, ID)?.spec.connected;
  stats.set(ID, peer("key-1", START_MS));
  await fixture.look();
  strictEqual(isConnected(), true);
  time.nowMs += 274_999;
  stats.set(ID, peer("key-1", START_MS, 1));
  await fixture.look();
  strictEqual(isConnected(), true);
  time.nowMs += 1;
  await fixture.look();
  strictEqual(isConnected(), false);
});

Deno.test("a peer is down within a minute of its last packet, and up with the next", async () => {
  await using fixture = await startFixture();
  const { state, stats, time } = fixture;
  const isConnected = () => peekResource(state, Link, ID)?.spec.connected;
  /**
   * Polls every ten seconds for the given duration, with packets from the machine at the given
   * times.
   */
  const pass = async (seconds: number, ...heardAt: number[]): Promise<void> => {
    for (let at = 10; at <= seconds; at += 10) {
      time.nowMs += 10_000;
      const before = stats.get(ID)?.receivedBytes ?? 0;
      const count = heardAt.filter((second) => second > at - 10 && second <= at).length;
      stats.set(ID, peer("key-1", START_MS, before + count * 32));
      await fixture.look();
    }
  };
  stats.set(ID, peer("key-1", START_MS));
  await fixture.look();
  // One lost packet does not mark the peer as down.
  await pass(100, 1, 26, 76);
  strictEqual(isConnected(), true);
  await pass(30);
  strictEqual(isConnected(), false);
  await pass(10, 5);
  strictEqual(isConnected(), true);
});

Deno.test("between full polls, only newly admitted machines are polled", async () => {
  await using fixture = await startFixture();
  const { monitor, stats, time, looks, state } = fixture;
  await putResource(state, Link, { id: "other", spec: { nodePublicKey: "key-9" } });
  stats.set("other", peer("key-9", START_MS)).set(ID, peer("key-1", 0));
  looks.length = 0;
  monitor.expect(ID, "key-1");
  await fixture.look();
  time.nowMs += 10_000;
  await fixture.look();
  stats.set(ID, peer("key-1", time.nowMs, 148));
  await fixture.look();
  deepStrictEqual(looks.slice(-3), [[ID], [ID, "other"], [ID]]);
  strictEqual(peekResource(state, Link, ID)?.spec.connected, true);
});

Deno.test("a machine is polled at the short interval until its Link is marked connected", async () => {
  await using fixture = await startFixture();
  const { monitor, stats, state } = fixture;
  stats.set(ID, peer("key-2", START_MS, 148));
  monitor.expect(ID, "key-2");
  // These polls have no effect, as if their writes had conflicted.
  await fixture.look();
  await fixture.look();
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "key-2" } });
  await fixture.look();
  deepStrictEqual([peekResource(state, Link, ID)?.spec.connected, fixture.sleeps.at(-1)], [
    true,
    200,
  ]);
  await fixture.look();
  strictEqual(fixture.sleeps.at(-1), 10_000);
});

Deno.test("a machine stays connected after a server restart until it can have reconnected", async () => {
  await using fixture = await startFixture();
  const { state, stats, time } = fixture;
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "key-1", connected: true } });
  stats.set(ID, peer("key-1", 0));
  const isConnectedAfter = async (ms: number) => {
    time.nowMs = START_MS + ms;
    await fixture.look();
    return peekResource(state, Link, ID)?.spec.connected;
  };
  // The peer waited for five minutes to be added to the device.
  strictEqual(await isConnectedAfter(300_000), true);
  strictEqual(await isConnectedAfter(348_999), true);
  strictEqual(await isConnectedAfter(349_000), false);
});

/** Polls every 10 s after a restart. Returns when a machine without a handshake is disconnected. */
async function secondsUntilDisconnected(othersReconnectForS: number): Promise<number> {
  await using fixture = await startFixture();
  const { state, stats, time, look } = fixture;
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "key-1", connected: true } });
  stats.set(ID, peer("key-1", 0));
  await look();
  for (let seconds = 10;; seconds += 10) {
    time.nowMs = START_MS + seconds * 1000;
    if (seconds <= othersReconnectForS) {
      const id = `other-${seconds}`;
      await putResource(state, Link, { id, spec: { nodePublicKey: id, connected: true } });
      stats.set(id, peer(id, time.nowMs));
    }
    await look();
    if (peekResource(state, Link, ID)?.spec.connected === false) return seconds;
  }
}

Deno.test("after a restart, a machine stays connected while others are still reconnecting", async () => {
  strictEqual(await secondsUntilDisconnected(10), 50);
  strictEqual(await secondsUntilDisconnected(100), 130);
  strictEqual(await secondsUntilDisconnected(1_000), 280);
});

Deno.test("a stall of the server does not count toward a machine's silence", async () => {
  await using fixture = await startFixture();
  const { state, stats, time, look } = fixture;
  stats.set(ID, peer("key-1", START_MS));
  await look();
  time.listening = listeningFrom(START_MS, [START_MS, START_MS + 600_000]);
  for (const [afterMs, isConnected] of [[648_000, true], [649_000, false]] as const) {
    time.nowMs = START_MS + afterMs;
    await look();
    strictEqual(peekResource(state, Link, ID)?.spec.connected, isConnected);
  }
});

Deno.test("after a restart, a repeated join request does not disconnect a machine", async () => {
  await using fixture = await startFixture();
  const { state, stats, monitor, look } = fixture;
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "key-1", connected: true } });
  stats.set(ID, peer("key-1", 0));
  monitor.expect(ID, "key-1", true);
  await look();
  strictEqual(peekResource(state, Link, ID)?.spec.connected, true);
});

Deno.test("a join is unanswered from 30 s on, while the machine keeps asking", async () => {
  await using fixture = await startFixture();
  const { monitor, stats, time } = fixture;
  const after = async (ms: number): Promise<string[]> => {
    time.nowMs += ms;
    await fixture.look();
    return monitor.listUnanswered();
  };
  stats.set(ID, peer("key-1", 0));
  monitor.expect(ID, "key-1");
  deepStrictEqual(await after(29_000), []);
  deepStrictEqual(await after(1_000), [ID]);
  deepStrictEqual(await after(270_000), [ID]);
  monitor.expect(ID, "key-1", true);
  deepStrictEqual(await after(1_000), [ID]);
  deepStrictEqual(await after(600_000), []);
  monitor.expect(ID, "key-1", true);
  deepStrictEqual(await after(1_000), []);
  stats.set(ID, peer("key-1", time.nowMs + 30_000, 1));
  deepStrictEqual(await after(30_000), []);
});
