// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { releaseBuffer, takeBuffer, trimBuffers } from "./buffers.ts";

// A class that nothing else in this process uses.
const BYTES = 32 * 1024;

Deno.test("trimBuffers() frees only the buffers that were not used recently", () => {
  const buffers = [takeBuffer(BYTES), takeBuffer(BYTES)];
  const [first, second] = buffers as [Uint8Array, Uint8Array];
  releaseBuffer(first);
  releaseBuffer(second);
  const startMs = performance.now() + 10_000;
  // The buffers were returned after the last trim, so they stay. A second trim this soon does
  // nothing.
  trimBuffers(startMs);
  trimBuffers(startMs + 10);
  const taken = takeBuffer(BYTES);
  assert.equal(taken, second);
  releaseBuffer(taken);
  trimBuffers(startMs + 5000);
  assert.equal(takeBuffer(BYTES), second);
  assert.notEqual(takeBuffer(BYTES), first);
});
