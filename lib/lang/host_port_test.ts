// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { formatHostPort, parseHostPort, readHostPort } from "./host_port.ts";

for (
  const [text, host, port, written = text] of [
    ["example.org:443", "example.org", 443],
    ["192.0.2.1:0", "192.0.2.1", 0],
    [":8080", "", 8080],
    ["[2001:db8::1]:65535", "2001:db8::1", 65_535],
    ["[192.0.2.1]:80", "192.0.2.1", 80, "192.0.2.1:80"],
  ] as const
) {
  Deno.test(`parseHostPort() reads ${text}, formatHostPort() writes it`, () => {
    assert.deepEqual(parseHostPort(text), { host, port });
    assert.equal(formatHostPort({ host, port }), written);
  });
}

Deno.test("parseHostPort() rejects malformed addresses", () => {
  for (
    const text of [
      "",
      "host",
      "host:",
      "host:65536",
      "::1:80",
      "[::1]",
      "[name]:80",
      "[:::]:1",
      "a b:1",
    ]
  ) {
    assert.equal(parseHostPort(text), undefined, text);
  }
});

Deno.test("readHostPort() requires a host and a port, and names the address in the error", () => {
  assert.deepEqual(readHostPort("a:1", "the sink"), { host: "a", port: 1 });
  for (const text of [":80", "a:0", "a"]) {
    assert.throws(() => readHostPort(text, "the sink"), {
      code: "invalidArgument",
      message: `Cannot read the sink: it must be "<host>:<port>": got "${text}"`,
    });
  }
});
