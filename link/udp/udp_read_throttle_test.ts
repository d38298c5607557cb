// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { ReadThrottle } from "./udp_read_throttle.ts";

const [FULL, REQUEST, ACK] = [1312, 200, 112];
const LARGE_BUFFER = 16 * 2 ** 20;

/** A throttle at 200 ms, after a wake-up with these datagrams in each millisecond. */
function after(received: readonly number[], sent: readonly number[], bufferBytes = LARGE_BUFFER) {
  const throttle = new ReadThrottle(bufferBytes);
  for (let nowMs = 0; nowMs <= 200; nowMs++) {
    throttle.noteWakeUp(nowMs);
    for (const bytes of received) throttle.noteReceived(bytes);
    for (const bytes of sent) throttle.noteSent(bytes);
  }
  return throttle;
}

const times = (count: number, bytes: number): number[] => Array(count).fill(bytes);

Deno.test("a bulk transfer delays reads until 2 ms after the last wake-up", () => {
  const throttle = after(times(10, FULL), [ACK, FULL]);
  assert.deepEqual([200, 201.5, 203].map((nowMs) => throttle.delayMs(nowMs)), [2, 0.5, 0]);
});

Deno.test("a small receive buffer shortens the delay", () => {
  assert.equal(after(times(10, FULL), [], 400 * 1024).delayMs(200), 1);
});

Deno.test("slow transfers, short datagrams and responses to requests are not delayed", () => {
  assert.equal(after(times(2, FULL), []).delayMs(200), 0);
  assert.equal(after(times(100, 148), []).delayMs(200), 0);
  assert.equal(after(times(100, FULL), times(10, REQUEST)).delayMs(200), 0);
});

Deno.test("the delay ends with the transfer, and stays off after a silence", () => {
  const throttle = after(times(10, FULL), []);
  throttle.noteWakeUp(202);
  throttle.noteReceived(REQUEST);
  assert.equal(throttle.delayMs(202), 0);
  throttle.noteWakeUp(5000);
  throttle.noteReceived(FULL);
  assert.equal(throttle.delayMs(5000), 0);
});
