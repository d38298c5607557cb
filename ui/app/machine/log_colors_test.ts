// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import { highlight, isAtLeast, levelOf } from "./log_colors.ts";

const TIME = "2026-01-02T03:04:05.678Z";

const LEVELS = {
  [`${TIME} err kern I/O failure on sda`]: "error",
  [`${TIME} info kern EDAC: error reporting is on`]: "info",
  [`${TIME} warning kern clock is unstable`]: "warning",
  [`${TIME} warning user [talos] phase boot: done`]: "info",
  [`${TIME} warning user [talos] controller failed {"error": "timeout"}`]: "error",
  '{"level":"warn","msg":"slow request","error":"none"}': "warning",
  'time="now" level=DEBUG msg="no error"': "debug",
  "E0102 03:04:05.678 1 kubelet.go:1] cannot sync": "error",
  "I0102 03:04:05.678 1 kubelet.go:1] no error": "info",
  "2026/01/02 03:04:05 dial failed": "error",
  "0 errors": "info",
};

Deno.test("a stated level counts more than the words of a line", () => {
  for (const [line, level] of Object.entries(LEVELS)) {
    strictEqual(levelOf(line), level, line);
    strictEqual(isAtLeast(line, "warning"), level === "warning" || level === "error", line);
    strictEqual(isAtLeast(line, "error"), level === "error", line);
    ok(isAtLeast(line, ""));
  }
});

Deno.test("parts are colored, and the filter's words are marked in any case and as plain text", () => {
  const parts = highlight(`${TIME} info [talos] disk=A.b(c) Axb(c)`, "a.B(c) !info TAL");
  deepStrictEqual(
    parts.filter(({ kind }) => kind !== "text").map(({ kind, text }) => [kind, text]),
    [
      ["time", TIME],
      ["level", "info"],
      ["source", "["],
      ["match", "tal"],
      ["source", "os]"],
      ["key", "disk="],
      ["match", "A.b(c)"],
    ],
  );
});

Deno.test("the parts of any line add up to the line, and their number is limited", () => {
  const pieces = [...Object.keys(LEVELS), ...'\\[](){}|*+?.^$-/!="İß😀 ,', "a=", "<b>"];
  for (const seed of seeds(200)) {
    const random = seededRandom(seed);
    const textOf = (most: number) =>
      Array.from({ length: random() * most }, () => pieces[Math.floor(random() * pieces.length)])
        .join("");
    const line = textOf(300);
    const parts = highlight(line, textOf(4));
    strictEqual(parts.map(({ text }) => text).join(""), line, `BATUTA_SEED=${seed}`);
    ok(parts.length < 1_000 && parts.every(({ text }) => text !== ""), `BATUTA_SEED=${seed}`);
  }
});
