// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests when reads from the UDP socket are delayed for batching. @module */

import assert from "node:assert/strict";
import { ReadBatching } from "./udp_read_batching.ts";

/**
 * The receive buffer size that the server requests, and the size it gets without a capability or
 * sysctl.
 */
const [WANTED, DEFAULT] = [16 * 2 ** 20, 425_984];

/** The delay after a second at a rate of `perSecond` datagrams. */
function delayMs(perSecond: number, quietMs = Infinity, bufferBytes = WANTED): number {
  let nowMs = 5000;
  const gathering = new ReadBatching(() => nowMs);
  for (let i = 0; i < 10; i++) {
    nowMs += 100;
    gathering.note(perSecond / 10, bufferBytes);
  }
  return gathering.delayMs(quietMs);
}

Deno.test("reads are batched for hundreds or thousands of idle machines", () => {
  // 10,000 machines: three keepalives each 15 s, a handshake each 120 s.
  assert.equal(delayMs(2100), 50);
  assert.equal(delayMs(100), 50);
  assert.equal(delayMs(480, Infinity, DEFAULT), 50);
});

Deno.test("a read is delayed by at most a quarter of the time without data", () => {
  assert.deepEqual([0, 15, 16, 100, 1000].map((ms) => delayMs(2100, ms)), [0, 0, 4, 25, 50]);
  assert.deepEqual([60, 100].map((ms) => delayMs(100, ms)), [0, 25]);
});

Deno.test("reads are not batched for a few machines or a flood, and a batch fits the buffer", () => {
  assert.equal(delayMs(0), 0);
  assert.equal(delayMs(30), 0);
  assert.equal(delayMs(20_000), 0);
  assert.equal(Math.floor(delayMs(4000, Infinity, DEFAULT)), 23);
});

Deno.test("batching follows the most recent rate, also after a long silence", () => {
  let nowMs = 0;
  const gathering = new ReadBatching(() => nowMs);
  nowMs += 1000;
  gathering.note(500, WANTED);
  assert.equal(gathering.delayMs(Infinity), 50);
  nowMs += 60_000;
  gathering.note(500, WANTED);
  assert.equal(gathering.delayMs(Infinity), 0);
});

Deno.test("the batching delay ends on its timeout, or early by end()", async () => {
  const short = new ReadBatching(() => 0);
  const whole = short.wait(1);
  assert.ok(short.isWaiting);
  await whole;
  assert.ok(!short.isWaiting);

  const long = new ReadBatching(() => 0);
  const wait = long.wait(2 ** 30);
  long.end();
  await wait;
  assert.ok(!long.isWaiting);
  // Without a pending wait, end() does nothing.
  long.end();
});
