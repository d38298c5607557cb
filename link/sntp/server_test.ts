// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { CONFIRM_MS } from "../../lib/base/guarded_clock.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { createWrongClock } from "../../lib/base/testing_wrong_clock.ts";
import type { DatagramHandler } from "../udp/udp.ts";
import { classifyReply, encodeReply, encodeRequest, PACKET_SIZE } from "./packet.ts";
import { createSynchronizationCheck, serveSntp } from "./server.ts";

const YEAR_MS = 365 * 86_400_000;

/** Returns a function that passes a datagram to a server and returns the reply. */
function startServer(monotonicMs: () => number) {
  let handle: DatagramHandler = () => {};
  const replies: Uint8Array[] = [];
  void serveSntp({
    run: (handler) => Promise.resolve(void (handle = handler)),
    send: (reply) => replies.push(reply),
  }, { nowMs: Date.now, isSynchronized: () => true, onResult: () => {}, monotonicMs });
  return (datagram: Uint8Array, hostname = "192.0.2.1"): Uint8Array | undefined => {
    handle(datagram, { hostname, port: 123 });
    return replies.pop();
  };
}

Deno.test("encodeReply() writes the time in the NTP era, which wraps around in 2036", () => {
  const transmitTime = (time: string): string =>
    encodeReply(encodeRequest(), Date.parse(time), true).subarray(40).toHex();
  assert.equal(transmitTime("1970-01-01T00:00:00.500Z"), "83aa7e8080000000");
  assert.equal(transmitTime("2036-02-07T06:28:17Z"), "0000000100000000");
});

Deno.test("classifyReply() tells the server's state, and ignores replies to other requests", () => {
  const request = encodeRequest();
  assert.equal(classifyReply(encodeReply(request, 0, true), request), "synchronized");
  assert.equal(classifyReply(encodeReply(request, 0, false), request), "unsynchronized");
  assert.equal(classifyReply(encodeReply(encodeRequest(), 0, true), request), "unrelated");
});

Deno.test("serveSntp() answers only client requests, and never with more bytes", () => {
  const random = seededRandom(SEED);
  let elapsedMs = 0;
  const ask = startServer(() => elapsedMs += 1000);
  for (let first = 0; first < 256; first++) {
    for (const length of [0, 1, 47, 48, 49 + Math.floor(random() * 400)]) {
      const datagram = Uint8Array.from({ length }, (_, at) => at === 0 ? first : random() * 256);
      const reply = ask(datagram);
      const isRequest = length >= PACKET_SIZE && [0x0b, 0x13, 0x1b, 0x23].includes(first & 0x3f);
      assert.equal(reply?.length, isRequest ? PACKET_SIZE : undefined);
      if (reply === undefined) continue;
      assert.equal(reply[0], first & 0x38 | 4);
      assert.equal(ask(reply), undefined);
    }
  }
});

Deno.test("serveSntp() limits the replies per second, for each address and in total", () => {
  let elapsedMs = 0;
  const ask = startServer(() => elapsedMs);
  const request = encodeRequest();
  const answered = (count: number, hostOf: (at: number) => string): number =>
    Array.from({ length: count }, (_, at) => ask(request, hostOf(at))).filter(Boolean).length;
  assert.equal(answered(150, () => "one"), 100);
  assert.equal(answered(11_000, String), 9_900);
  elapsedMs += 1000;
  assert.equal(answered(1, () => "one"), 1);
});

Deno.test("createSynchronizationCheck() distrusts a clock that jumps, for an hour", () => {
  for (const errorMs of [-YEAR_MS, YEAR_MS]) {
    const clock = createWrongClock();
    const check = createSynchronizationCheck(clock);
    const after = (change: () => void): boolean => (change(), check());
    assert.deepEqual([
      check(),
      after(() => clock.setError(errorMs)),
      after(() => clock.setError(0)),
      after(() => clock.setError(errorMs)),
      after(() => clock.pass(CONFIRM_MS)),
    ], [true, false, true, false, true]);
  }
});

Deno.test("createSynchronizationCheck() accepts downtime, but not a clock that was reset", () => {
  const clock = createWrongClock(-50 * YEAR_MS);
  clock.resumeFrom(Date.now() - 86_400_000);
  const check = createSynchronizationCheck(clock);
  assert.equal(check(), false);
  clock.setError(0);
  assert.equal(check(), true);
});
