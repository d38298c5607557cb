// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { systemClock } from "./clock.ts";
import { withStallTimeout } from "./stall.ts";

Deno.test("withStallTimeout() tolerates a slow reader and aborts a stalled source", async () => {
  const read: number[] = [];
  const source = async function* (signal: AbortSignal) {
    yield 1;
    signal.throwIfAborted();
    yield 2;
    await systemClock.sleep(60_000, signal);
    signal.throwIfAborted();
  };
  await rejects(async () => {
    for await (const item of withStallTimeout("It", new AbortController().signal, source, 8)) {
      read.push(item);
      await systemClock.sleep(30);
    }
  }, /It sent nothing/);
  deepStrictEqual(read, [1, 2]);
});
