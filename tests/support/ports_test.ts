// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { freeTcpPort } from "./ports.ts";

Deno.test("parallel test files never get the same port, even before it is bound", async () => {
  const ports: number[] = [];
  for (let file = 0; file < 8; file++) {
    const code = `import { freeTcpPort } from "${import.meta.resolve("./ports.ts")}";
      console.log(JSON.stringify(Array.from({ length: 100 }, freeTcpPort)));`;
    const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", code] }).output();
    ports.push(...JSON.parse(new TextDecoder().decode(stdout)));
  }
  const own = new Set(Array.from({ length: 100 }, freeTcpPort));
  assert.equal(own.size, 100);
  assert.deepEqual(ports.filter((port) => own.has(port)), []);
});

Deno.test("a port that is in use is skipped", () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: freeTcpPort() });
  assert.ok(!Array.from({ length: 300 }, freeTcpPort).includes(listener.addr.port));
});
