// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { codeOf } from "../../base/errors.ts";
import { dialTcp, listenTcp } from "./tcp.ts";

Deno.test("streams of TCP may be closed twice, on both sides", async () => {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const dialled = await dialTcp({ hostname: "127.0.0.1", port: listener.port });
  for await (const { stream } of listener) {
    stream.close();
    stream.close();
    listener.close();
  }
  strictEqual(await dialled.read(new Uint8Array(1)), null);
  dialled.close();
  dialled.close();
});

Deno.test("an error names an IPv6 address in brackets", async () => {
  await rejects(dialTcp({ hostname: "::1", port: 1, signal: AbortSignal.abort() }), {
    message: /^Cannot dial \[::1\]:1\b/,
  });
});

// The resource sanitizer fails this test if a connection stays open.
Deno.test("a dial that times out just as it connects leaves no connection open", async () => {
  for (let round = 0; round < 10; round++) {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const signal = AbortSignal.timeout(1);
    const dialing = dialTcp({
      hostname: "127.0.0.1",
      port: listener.addr.port,
      signal,
    })
      .then((stream) => stream.close(), (error) => strictEqual(codeOf(error), "cancelled"));
    // A busy thread finds the connection and the timer ready in the same tick.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
    await dialing;
  }
});
