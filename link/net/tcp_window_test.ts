// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { burstLimitOf, WindowTuner } from "./tcp_window.ts";

/** The largest window that a reader of `bytesPerMs` asks for. */
function windowFor(rttMs: number, bytesPerMs: number, bufferBytes?: number): number {
  const tuner = new WindowTuner();
  tuner.noteRtt(rttMs);
  const limit = burstLimitOf(bufferBytes);
  return Math.max(
    ...Array.from({ length: 100 }, (_, ms) => tuner.noteRead(bytesPerMs, limit, 1000 + ms)),
  );
}

Deno.test("on a short path the window grows only as far as the socket's buffer allows", () => {
  assert.equal(windowFor(0, 100_000), 0);
  assert.equal(windowFor(0, 100_000, 425_984), 106_496);
  assert.equal(windowFor(0, 100_000, 16 * 2 ** 20), 256 * 1024);
  assert.equal(windowFor(0, 1000, 16 * 2 ** 20), 8000);
});

Deno.test("on a long path the window is twice the bytes of a round trip", () => {
  assert.equal(windowFor(20, 10_000), 400_000);
});
