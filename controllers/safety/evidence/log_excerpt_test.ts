// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, ok, strictEqual } from "node:assert/strict";
import { INVISIBLE } from "../../../lib/base/control_characters.ts";
import { SEED } from "../../../lib/base/testing_seed.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import { secretsOfConfig } from "../../../talos/config/redact.ts";
import { excerptOf } from "./log_excerpt.ts";

const SECRET = "hunter2-hunter2";

function excerpt(lines: string[], hasExited = true) {
  return excerptOf(lines, { hasExited, mask: (line) => maskValues(line, [SECRET]) });
}

Deno.test("the error line of each component is found, without its time and position", () => {
  const cri = (line: string) => `2026-01-02T03:04:05.123456789Z stderr F ${line}`;
  const usage = Array.from({ length: 40 }, (_, at) => `  --flag-${at}   If true, log each error`);
  const cases: readonly (readonly [string[], string])[] = [
    [
      ['E0102 03:04:05.736101   18700 run.go:72] "command failed" err="failed to parse kubelet flag: unknown flag: --max-podz"'],
      "failed to parse kubelet flag: unknown flag: --max-podz",
    ],
    [
      ['{"ts":1.5,"caller":"cli/run.go:72","msg":"command failed","err":"invalid maxPods"}', "{}"],
      "command failed: invalid maxPods",
    ],
    [["Usage:", ...usage, "", "Error: unknown flag: --x"].map(cri), "unknown flag: --x"],
    [
      ["flag provided but not defined: -x\r", "Usage:", ...usage],
      "flag provided but not defined: -x",
    ],
    [
      ['{"level":"fatal","msg":"discovery failed","error":"no peers"}', '{"level":"info"}'],
      "discovery failed: no peers",
    ],
    [["E0102 03:04:05.1 1 a.go:1] old", "Error: new", "E0102 03:04:05.1 1 a.go:1] exiting"], "new"],
    [["starting", "killed"], "killed"],
    [[], ""],
  ];
  for (const [lines, error] of cases) strictEqual(excerpt(lines).errorLine, error);
  deepStrictEqual(excerpt(["Error: x", ...usage]).log, ["Error: x", ...usage.slice(0, 2)]);
  const event =
    "Error running Containerd(kubelet), going to restart forever: failed to create task";
  for (const hasExited of [true, false]) {
    deepStrictEqual(excerpt([event], hasExited).errorLine, "failed to create task");
  }
  deepStrictEqual(excerpt(["Error: of an earlier run", "started"], false).errorLine, "");
});

Deno.test("credentials that a line identifies are masked", () => {
  for (
    const line of [
      "Error: cannot reach https://user:s3cr3t@registry.example.org/v2",
      "Error: bad argument --oidc-client-secret=s3cr3t",
      'Error: invalid argument "s3cr3t x" for "--webhook-token" flag',
      '{"level":"fatal","msg":"bad","error":"in {\\"password\\":\\"s3cr3t\\"}"}',
      "Error: refused Bearer s3cr3ts3cr3ts3cr3t",
    ]
  ) doesNotMatch(JSON.stringify(excerpt([line])), /s3cr3t/, line);
});

Deno.test("the secrets of a configuration are those that its redacted form hides", () => {
  const config = "version: v1alpha1\nmachine:\n  token: abc.def\n  type: worker\n  registries:\n" +
    "    config: {r.example.org: {auth: {username: me, password: s3cr3t}}}\n";
  deepStrictEqual(secretsOfConfig(config).sort(), ["abc.def", "s3cr3t"]);
});

Deno.test("any log gives a short excerpt without control characters or parts of a secret", () => {
  const split = `${SECRET.slice(0, 7)}\u200b\x1b[0m${SECRET.slice(7)}`;
  const parts = [
    ...[SECRET, split, "Error: ", '"command failed" err=', '{"msg":"', '"}', '"', "\\", "\\u001b"],
    ...["\x1b[31m", "\x00", "\r", "\u202e", "\ud83d", "😀", "null", " ", "x".repeat(230), "://"],
  ];
  let state = SEED;
  const below = (limit: number): number => (state = state * 48_271 % 2_147_483_647) % limit;
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: below(most) }, make);
  for (let run = 0; run < 400; run++) {
    const lines = some(20, () => some(12, () => parts[below(parts.length)]).join(""));
    const { log, errorLine } = excerpt(lines, run % 4 > 0);
    ok(log.length <= 12 && errorLine.length <= 240 && log.every(({ length }) => length <= 500));
    const text = [...log, errorLine].join("");
    strictEqual(text.search(INVISIBLE), -1, JSON.stringify(lines));
    ok(!text.includes(SECRET), JSON.stringify(lines));
  }
});
