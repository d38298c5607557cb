// SPDX-License-Identifier: AGPL-3.0-or-later

import { nextTick } from "../../../lib/base/tick.ts";
import { ok } from "node:assert/strict";
import { gatedStream } from "./gated_stream.ts";

Deno.test("a client that never waits still lets the rest of the thread run", async () => {
  const ready = (bytes: Uint8Array) => Promise.resolve(bytes.length);
  const endless = { read: ready, write: ready, closeWrite: () => Promise.resolve(), close() {} };
  const stream = gatedStream(endless, () => true);
  const buffer = new Uint8Array(1);
  for (const transfer of [stream.read, stream.write]) {
    let hasYielded = false;
    void nextTick().then(() => hasYielded = true);
    for (let count = 0; count < 1e7 && !hasYielded; count++) await transfer(buffer);
    ok(hasYielded);
  }
  await nextTick();
});
