// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { redactParameters, redactUrlPasswords } from "./redact.ts";
import { strictEqual } from "node:assert/strict";

const LINES: readonly (readonly [line: string, redacted: string])[] = [
  [
    "siderolink.api=grpc://10.0.0.1:8090?jointoken=hush&grpc_tunnel=true quiet",
    "siderolink.api=grpc://10.0.0.1:8090?jointoken=REDACTED&grpc_tunnel=true quiet",
  ],
  ["talos.config=https://a/?id=1&key=hush ro", "talos.config=REDACTED ro"],
  [
    "talos.config.inline=hush talos.config.early=hush",
    [
      "talos.config.inline=REDACTED",
      "talos.config.early=REDACTED",
    ].join(" "),
  ],
  ["talos.config.oauth.client_secret=hush", "talos.config.oauth.client_secret=REDACTED"],
  [
    'talos.config.oauth.extra_variable="a=hush b" ro',
    [
      'talos.config.oauth.extra_variable="REDACTED"',
      "ro",
    ].join(" "),
  ],
  ["talos.environment=http_proxy=http://a:hush@b", "talos.environment=REDACTED"],
  [
    '{"msg":"talos.environment=\\"A=hush b\\" ro"}',
    [
      '{"msg":"talos.environment=\\"REDACTED\\"',
      'ro"}',
    ].join(" "),
  ],
  ['"talos.environment=A=b hush" ro', '"talos.environment=REDACTED" ro'],
  ['talos.environment=A="b hush" ro', 'talos.environment=REDACTED"REDACTED" ro'],
  ["talos.config='hush' quiet", "talos.config=REDACTED quiet"],
  ["talos.environment=A=b'hush ro", "talos.environment=REDACTED ro"],
  ['{"a":"?b=c\\u0026jointoken=hush"}', '{"a":"?b=c\\u0026jointoken=REDACTED"}'],
  ['{"a":"b\\ntalos.config.early=hush"}', '{"a":"b\\ntalos.config.early=REDACTED"}'],
  ['{"a":"b talos.config=c\\u0026key=hush"}', '{"a":"b talos.config=REDACTED"}'],
  ['{"a":"b talos.config.inline=hush==","c":1}', '{"a":"b talos.config.inline=REDACTED","c":1}'],
  ["talos.platform=metal talos.hostname=a", "talos.platform=metal talos.hostname=a"],
];

for (const [line, redacted] of LINES) {
  Deno.test(`redactParameters() gives ${redacted}`, () => {
    assert.equal(redactParameters(line), redacted);
  });
}

Deno.test("only the password of a URL is hidden", () => {
  strictEqual(
    redactUrlPasswords("+ https_proxy: http://me@corp:hu:s@h@proxy:3128"),
    "+ https_proxy: http://me@corp:REDACTED@proxy:3128",
  );
  for (
    const start of [
      "https_proxy: me",
      "- HTTP_PROXY=me",
      '+all_proxy: "me',
      "env: {https_proxy: me",
      'args: ["--env=https_proxy=me',
      "http_proxy=http://$(secret:user@1)",
    ]
  ) strictEqual(redactUrlPasswords(`${start}:hush@proxy:3128`), `${start}:REDACTED@proxy:3128`);
  for (
    const text of [
      "http://me:$(secret:proxy@1)@proxy",
      "https_proxy: $(secret:proxy@1)",
      "https://$(secret:host@1)/a",
      "oci://registry:5000/app@sha256:0",
      "ssh://git@host:22/a",
    ]
  ) strictEqual(redactUrlPasswords(text), text);
});

Deno.test("text that only resembles a proxy variable stays, however long it is", () => {
  // A search that starts again at each name would not end.
  for (const part of ["https_proxy=", "https_proxy=a:"]) {
    const text = part.repeat(200_000);
    strictEqual(redactUrlPasswords(text) === text, true);
  }
  for (const text of ["kube_proxy: kube-proxy:v1.34.1@sha256:0", "no_proxy: a:80,b@c"]) {
    strictEqual(redactUrlPasswords(text), text);
  }
});
