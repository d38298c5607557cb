// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { reservePort } from "./port.ts";

function bind(port: number): number {
  using listener = Deno.listen({ hostname: "127.0.0.1", port });
  return listener.addr.port;
}

Deno.test("reservePort() returns a port that can be bound", async () => {
  const port = await reservePort();
  strictEqual(bind(port), port);
});

Deno.test({
  name: "reservePort() returns a port that Linux does not assign to another listener",
  ignore: Deno.build.os !== "linux",
  async fn() {
    const reserved = await Promise.all(Array.from({ length: 100 }, reservePort));
    const assigned = new Set(Array.from({ length: 2_000 }, () => bind(0)));
    deepStrictEqual(reserved.filter((port) => assigned.has(port)), []);
  },
});
