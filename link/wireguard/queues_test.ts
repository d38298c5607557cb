// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { ipv6Bytes, secureRandom } from "../addresses.ts";
import { localIdentity } from "./handshake.ts";
import { COOKIE_REPLY, messageType, RESPONSE } from "./messages.ts";
import { type Line, markers, send, withLine } from "./testing.ts";

Deno.test("WireguardCore requires a cookie when it is overloaded, and accepts a valid one", () =>
  withLine(async (line) => {
    const { clock, a, b, log } = line;
    const sent: Uint8Array[] = [];
    line.filter = (datagram) => {
      sent.push(Uint8Array.from(datagram));
      return false;
    };
    const initiate = (): Uint8Array => {
      a.core.sendInitiation(a.peer);
      return sent.pop() ?? assert.fail();
    };
    const source = { hostname: "a", port: a.port };
    line.isHeld = true;
    // Fill the queue at once with initiations that have a valid first MAC.
    const flood = initiate();
    for (let i = 0; i < 8192; i++) b.core.receive(flood, { hostname: "flood", port: i });
    line.forget();
    const unproven = initiate();
    b.core.receive(unproven, source);
    const cookie = sent.pop() ?? assert.fail();
    assert.deepEqual(log, ["a initiation", "b cookie"]);
    a.core.receive(cookie, { hostname: "b", port: b.port });
    await clock.pass(1);
    const proven = initiate();
    assert.ok(proven.subarray(132).some((byte) => byte !== 0));
    // The cookie is not valid from another address.
    b.core.receive(proven, { hostname: "evil", port: 1 });
    assert.equal(messageType(sent.pop() ?? assert.fail()), COOKIE_REPLY);
    b.core.receive(proven, source);
    b.core.workOff(1);
    assert.equal(messageType(sent.pop() ?? assert.fail()), RESPONSE);
  }));

Deno.test("WireguardCore limits its cookie replies to initiations with a forged second MAC", () =>
  withLine((line) => {
    const { a, b } = line;
    const sent: Uint8Array[] = [];
    line.filter = (datagram) => {
      sent.push(Uint8Array.from(datagram));
      return false;
    };
    line.isHeld = true;
    a.core.sendInitiation(a.peer);
    const flood = (sent.pop() ?? assert.fail()).fill(1, 132);
    for (let i = 0; i < 8192 + 500; i++) b.core.receive(flood, { hostname: "flood", port: i });
    // The clock stands still, so this is the burst for unknown hosts.
    assert.equal(sent.length, 100);
    return Promise.resolve();
  }));

const REMEMBERED: Readonly<Record<string, (line: Line) => void>> = {
  "reconnects to": ({ b }) => b.core.wakePeer(b.peer),
  "answered": ({ a, b }) => send(a, b),
  "was answered by": ({ a, b }) => send(b, a),
};

for (const [what, meet] of Object.entries(REMEMBERED)) {
  Deno.test(`WireguardCore answers hosts that it ${what} before unknown hosts`, () =>
    withLine(async (line) => {
      const { clock, a, b } = line;
      b.peer.endpoint = { hostname: "a", port: a.port };
      meet(line);
      if (what !== "reconnects to") await clock.pass(1);
      const sent: Uint8Array[] = [];
      line.filter = (datagram) => {
        sent.push(Uint8Array.from(datagram));
        return false;
      };
      line.isHeld = true;
      a.core.sendInitiation(a.peer);
      const flood = sent.pop() ?? assert.fail();
      // The first fill the queue; the others use up the reply budget for unknown hosts.
      for (let i = 0; i < 8192 + 200; i++) b.core.receive(flood, { hostname: "flood", port: i });
      sent.length = 0;
      b.core.receive(flood, { hostname: "flood", port: 1 });
      assert.equal(sent.length, 0);
      b.core.receive(flood, { hostname: "a", port: a.port });
      assert.equal(messageType(sent.pop() ?? assert.fail()), COOKIE_REPLY);
    }));
}

Deno.test("WireguardCore retries the handshake early after a restart if the response is lost", () =>
  withLine(async (line) => {
    const { clock, a, b, log } = line;
    let lost = 1;
    line.filter = (datagram) => messageType(datagram) !== RESPONSE || lost-- <= 0;
    a.core.wakePeer(a.peer);
    await clock.pass(1900);
    assert.deepEqual(log, ["a initiation", "b response"]);
    await clock.pass(300);
    assert.ok(a.peer.current !== undefined && b.peer.current !== undefined);
  }));

Deno.test("WireguardCore retries early only once after a restart, then at the normal interval", () =>
  withLine(async (line) => {
    line.filter = () => false;
    line.a.core.wakePeer(line.a.peer);
    await line.clock.pass(6500);
    assert.equal(line.log.length, 2);
    await line.clock.pass(1000);
    assert.equal(line.log.length, 3);
  }));

Deno.test("WireguardCore limits the rate of its retries to many silent peers", () =>
  withLine(async (line) => {
    const { clock, a, log } = line;
    line.filter = () => false;
    for (let i = 1; i <= 400; i++) {
      const { publicKey } = localIdentity(secureRandom(32));
      const peer = a.core.addPeer(publicKey, ipv6Bytes(`fdae::1:${i}`)) ?? assert.fail();
      peer.endpoint = { hostname: "silent", port: i };
      peer.startHandshake(clock.nowMs());
    }
    await clock.pass(4000);
    // All retries are due within a third of a second. The others wait for the next interval.
    for (const _ of [1, 2]) {
      line.forget();
      await clock.pass(5000);
      assert.ok(log.length >= 100 && log.length <= 170, `${log.length} retries`);
    }
  }));

Deno.test("WireguardCore answers only the newest of a sender's queued initiations", () =>
  withLine(async (line) => {
    const { clock, a, b, log } = line;
    line.isHeld = true;
    for (let i = 0; i < 3; i++) {
      a.core.sendInitiation(a.peer);
      await clock.pass(100);
    }
    line.forget();
    b.core.workOff();
    await clock.pass(10);
    assert.deepEqual(log, ["b response", "a keepalive"]);
    assert.equal(b.core.counters.refusedHandshakes, 0);
  }));

Deno.test("WireguardCore drops a queued initiation whose sender has answered ours", () =>
  withLine(async (line) => {
    const { clock, a, b, log } = line;
    line.isHeld = true;
    b.peer.endpoint = { hostname: "a", port: a.port };
    send(a, b, 1);
    send(b, a, 2);
    await clock.pass(10);
    a.core.workOff();
    await clock.pass(10);
    b.core.workOff();
    assert.ok(!log.includes("b response"));
    assert.deepEqual([markers(a), markers(b)], [[2], [1]]);
  }));

Deno.test("WireguardCore answers an initiation despite later replays from its endpoint", () =>
  withLine(async (line) => {
    const { clock, a, b, log } = line;
    let first: Uint8Array | undefined;
    line.filter = (datagram) => Boolean(first ??= Uint8Array.from(datagram));
    send(a, b);
    await clock.pass(100);
    line.isHeld = true;
    a.core.sendInitiation(a.peer);
    await clock.pass(100);
    line.forget();
    for (let i = 0; i < 2; i++) {
      b.core.receive(first ?? assert.fail(), { hostname: "a", port: a.port });
      b.core.workOff(1);
    }
    await clock.pass(10);
    assert.deepEqual(log, ["b response", "a keepalive"]);
  }));

Deno.test("WireguardCore sends a lost initiation again when data waits for a restored peer", () =>
  withLine(async (line) => {
    const { clock, a, b } = line;
    line.filter = () => false;
    a.core.wakePeer(a.peer, true);
    await clock.pass(500);
    line.filter = () => true;
    send(a, b, 1);
    send(a, b, 2);
    await clock.pass(10);
    assert.deepEqual(markers(b), [1, 2]);
  }));
