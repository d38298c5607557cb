// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { parseBind, parseEndpoint, parseMachineApiUrl, parseWebUrl } from "./values.ts";

for (
  const [parse, value] of [
    [parseBind, ":8080"],
    [parseEndpoint, "vpn.example.org:50180"],
    [parseMachineApiUrl, "grpc://batuta.example.org:8090"],
    [parseWebUrl, "https://factory.example.org/base"],
  ] as const
) {
  Deno.test(`${parse.name}() trims blanks around an address and refuses them inside`, () => {
    for (const blank of [" ", "\t", "\n", "\u00a0"]) {
      deepStrictEqual(parse(blank + value), parse(value));
      deepStrictEqual(parse(value + blank), parse(value));
    }
    for (const blank of [" ", "\t", "\u200b"]) {
      ok("rule" in parse(value.replace(/example|80/, `$&${blank}`)));
    }
  });
}
