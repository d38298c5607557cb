// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { PROTOCOL_TCP } from "../net/ipv6.ts";
import { ACK, FIN, SYN } from "../net/tcp_segment.ts";
import { secureRandom } from "../addresses.ts";
import type { WireguardCore } from "./core.ts";
import { localIdentity } from "./handshake.ts";
import { INITIATION } from "./messages.ts";
import { markers, packet, send, withLine } from "./testing.ts";

/** Whether a device has had no data for longer than these tests wait after a packet. */
function isQuiet({ core }: { readonly core: WireguardCore }): boolean {
  return core.quietMs > 200;
}

Deno.test("WireguardCore queues packets until the handshake is done", () =>
  withLine(async ({ clock, a, b, log }) => {
    for (let i = 0; i < 5; i++) send(a, b, i);
    await clock.pass(1);
    assert.deepEqual(log.slice(0, 3), ["a initiation", "b response", "a data"]);
    assert.deepEqual(markers(b), [0, 1, 2, 3, 4]);
    send(b, a, 9);
    await clock.pass(1);
    assert.deepEqual(markers(a), [9]);
    assert.ok(b.peer.lastHandshakeMs > 0);
  }));

Deno.test("WireguardCore is quiet while nothing but handshakes and keepalives passes", () =>
  withLine(async ({ clock, a, b }) => {
    assert.ok(isQuiet(a) && isQuiet(b));
    a.core.sendInitiation(a.peer);
    await clock.pass(100);
    assert.ok(b.peer.lastHandshakeMs > 0);
    assert.ok(isQuiet(a) && isQuiet(b));
    send(a, b);
    await clock.pass(100);
    assert.ok(!isQuiet(a) && !isQuiet(b));
    await clock.pass(200);
    assert.ok(isQuiet(a) && isQuiet(b));
  }));

Deno.test("WireguardCore stays quiet for a TCP keepalive, but not for data, a SYN or a FIN", () =>
  withLine(async ({ clock, a, b }) => {
    a.core.sendInitiation(a.peer);
    const isQuietAfter = async (flags: number, size = 60): Promise<boolean[]> => {
      await clock.pass(1000);
      const bytes = packet(a, b, 0, size);
      [bytes[6], bytes[52], bytes[53]] = [PROTOCOL_TCP, 0x50, flags];
      a.core.sendPacket(bytes, b.addressKey);
      await clock.pass(100);
      return [isQuiet(a), isQuiet(b)];
    };
    assert.deepEqual(await isQuietAfter(ACK), [true, true]);
    assert.equal(b.delivered.length, 1);
    assert.deepEqual(await isQuietAfter(ACK, 61), [false, false]);
    assert.deepEqual(await isQuietAfter(SYN), [false, false]);
    assert.deepEqual(await isQuietAfter(ACK | FIN), [false, false]);
  }));

Deno.test("WireguardCore is not quiet while data waits for a handshake", () =>
  withLine(({ a, b }) => {
    send(a, b);
    assert.ok(!isQuiet(a));
    return Promise.resolve();
  }));

Deno.test("WireguardCore is not quiet while it reconnects to peers after a restart", () =>
  withLine(async ({ clock, a, b }) => {
    a.core.wakePeer(a.peer);
    assert.ok(!isQuiet(a));
    await clock.pass(100);
    assert.ok(b.peer.lastHandshakeMs > 0);
    assert.ok(isQuiet(a));
  }));

Deno.test("WireguardCore drops packets with a foreign source or destination", () =>
  withLine(async ({ clock, a, b }) => {
    const foreign = packet(a, b, 1);
    foreign[23] = 0x77;
    const elsewhere = packet(a, b, 2);
    elsewhere[39] = 0x77;
    const short = packet(a, b, 3);
    short[5] = 200;
    const old = packet(a, b, 4);
    old[0] = 0x45;
    for (const bytes of [foreign, elsewhere, short, old, packet(a, b, 5)]) {
      a.core.sendPacket(bytes, b.addressKey);
    }
    await clock.pass(1);
    assert.deepEqual(markers(b), [5]);
    assert.equal(b.core.counters.refusedPackets, 4);
  }));

Deno.test("WireguardCore makes new keys after 120 s, as long as data is sent", () =>
  withLine(async ({ clock, a, b, log, forget }) => {
    send(a, b);
    await clock.pass(110_000);
    forget();
    send(a, b);
    await clock.pass(1000);
    assert.ok(!log.includes("a initiation"));
    await clock.pass(10_000);
    send(a, b);
    await clock.pass(100);
    assert.ok(log.includes("a initiation"));
    // Packets in flight still use the old keys, and all later ones use the new keys.
    markers(b);
    send(b, a, 1);
    send(a, b, 2);
    await clock.pass(1);
    assert.deepEqual([markers(a), markers(b)], [[1], [2]]);
  }));

Deno.test("WireguardCore, as the initiator, makes new keys when it only receives", () =>
  withLine(async ({ clock, a, b, log, forget }) => {
    send(a, b);
    await clock.pass(166_000);
    forget();
    send(b, a, 1);
    await clock.pass(1);
    assert.deepEqual(log.slice(0, 2), ["b data", "a initiation"]);
  }));

Deno.test("WireguardCore refuses keys after 180 s", () =>
  withLine(async ({ clock, a, b, log, forget }) => {
    send(a, b);
    await clock.pass(181_000);
    forget();
    send(b, a, 7);
    await clock.pass(1000);
    // The responder has learned the initiator's endpoint, so it starts the handshake itself.
    assert.deepEqual(log.slice(0, 3), ["b initiation", "a response", "b data"]);
    assert.deepEqual(markers(a), [7]);
  }));

Deno.test("WireguardCore tries a handshake every 5 s for 90 s, then waits for new data", () =>
  withLine(async (line) => {
    const { clock, a, b, log, forget } = line;
    line.filter = () => false;
    send(a, b);
    await clock.pass(300_000);
    assert.equal(log.length, 19);
    assert.equal(a.peer.waiting.length, 0);
    forget();
    line.filter = () => true;
    send(a, b, 3);
    await clock.pass(10);
    assert.deepEqual(markers(b), [3]);
  }));

Deno.test("WireguardCore sends one keepalive 10 s after data that it has not answered", () =>
  withLine(async ({ clock, a, b, log, forget }) => {
    send(a, b);
    await clock.pass(30_000);
    forget();
    send(a, b);
    await clock.pass(60_000);
    assert.deepEqual(log, ["a data", "b keepalive"]);
  }));

Deno.test("WireguardCore begins a handshake when data is not answered for 15 s", () =>
  withLine(async (line) => {
    const { clock, a, b, log, forget } = line;
    send(a, b);
    await clock.pass(20_000);
    forget();
    line.filter = (_, sender) => sender === "a";
    send(a, b);
    await clock.pass(15_400);
    assert.deepEqual(log.filter((entry) => entry !== "b keepalive"), [
      "a data",
      "a initiation",
      "b response",
    ]);
  }));

Deno.test("WireguardCore sends persistent keepalives and brings the tunnel up by them", () =>
  withLine(async ({ clock, a, log }) => {
    a.peer.setKeepalive(25_000);
    await clock.pass(101_000);
    assert.deepEqual(log.slice(0, 3), ["a initiation", "b response", "a keepalive"]);
    assert.equal(log.filter((entry) => entry === "a keepalive").length, 5);
  }));

Deno.test("WireguardCore makes new keys after 120 s of nothing but keepalives", () =>
  withLine(async ({ clock, a, log }) => {
    a.peer.setKeepalive(25_000);
    await clock.pass(1);
    const handshakes = (): number => log.filter((entry) => entry === "b response").length;
    assert.equal(handshakes(), 1);
    await clock.pass(124_000);
    assert.equal(handshakes(), 1);
    await clock.pass(2000);
    assert.equal(handshakes(), 2);
    await clock.pass(250_000);
    assert.equal(handshakes(), 4);
  }));

Deno.test("WireguardCore forgets all keys 540 s after the last handshake", () =>
  withLine(async ({ clock, a, b }) => {
    send(a, b);
    await clock.pass(530_000);
    assert.ok(a.peer.current !== undefined);
    await clock.pass(11_000);
    assert.equal(a.peer.current, undefined);
    assert.equal(b.peer.current, undefined);
  }));

Deno.test("WireguardCore follows a roaming peer to its new address", () =>
  withLine(async ({ clock, a, b }) => {
    send(a, b);
    await clock.pass(1);
    b.core.receive(new Uint8Array(100), { hostname: "evil", port: 1 });
    assert.deepEqual(b.peer.endpoint, { hostname: "a", port: a.port });
    const captured: Uint8Array[] = [];
    const session = a.peer.current;
    assert.ok(session !== undefined);
    captured.push(session.seal(packet(a, b, 8)));
    b.core.receive(captured[0] as Uint8Array, { hostname: "elsewhere", port: 77 });
    assert.deepEqual(b.peer.endpoint, { hostname: "elsewhere", port: 77 });
    // The same message from a third address is a replay, and does not change the endpoint.
    b.core.receive(captured[0] as Uint8Array, { hostname: "evil", port: 1 });
    assert.deepEqual(b.peer.endpoint, { hostname: "elsewhere", port: 77 });
  }));

Deno.test("WireguardCore rejects a replayed initiation", () =>
  withLine(async (line) => {
    const { clock, a, b } = line;
    let initiation: Uint8Array | undefined;
    line.filter = (datagram) => {
      if (datagram[0] === INITIATION) initiation ??= Uint8Array.from(datagram);
      return true;
    };
    send(a, b);
    await clock.pass(1000);
    assert.ok(initiation !== undefined);
    const before = b.core.counters.refusedHandshakes;
    b.core.receive(initiation, { hostname: "evil", port: 5 });
    await clock.pass(1000);
    assert.equal(b.core.counters.refusedHandshakes, before + 1);
    assert.deepEqual(b.peer.endpoint, { hostname: "a", port: a.port });
  }));

Deno.test("WireguardCore handles simultaneous handshakes", () =>
  withLine(async ({ clock, a, b }) => {
    b.peer.endpoint = { hostname: "a", port: a.port };
    send(a, b, 1);
    send(b, a, 2);
    await clock.pass(100);
    assert.deepEqual([markers(a), markers(b)], [[2], [1]]);
    for (let i = 0; i < 10; i++) {
      send(a, b, i);
      send(b, a, i);
    }
    await clock.pass(100);
    assert.equal(markers(a).length, 10);
    assert.equal(markers(b).length, 10);
  }));

Deno.test("WireguardCore forgets a peer that is removed, and one whose address or key is reused", () =>
  withLine(async ({ clock, a, b }) => {
    send(a, b);
    await clock.pass(1);
    b.core.removePeer(b.peer);
    markers(b);
    send(a, b, 1);
    await clock.pass(1);
    assert.deepEqual(markers(b), []);
    assert.equal(b.core.sendPacket(packet(b, a, 1), a.addressKey), false);
    const again = b.core.addPeer(a.publicKey, a.address);
    const replaced = b.core.addPeer(secureRandomKey(), a.address);
    assert.ok(again?.isRemoved && replaced !== undefined);
  }));

function secureRandomKey(): Uint8Array {
  return localIdentity(secureRandom(32)).publicKey;
}
