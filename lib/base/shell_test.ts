// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { sh } from "./shell.ts";

Deno.test("sh leaves ordinary values unquoted", () => {
  strictEqual(sh`batuta ctl logs ${"cp-1"} --tail ${20}`, "batuta ctl logs cp-1 --tail 20");
});

Deno.test("sh passes each value to bash as one unchanged argument", async () => {
  const values = ["x;echo${IFS}y;", "it's", "", "a b", "$(echo z)", "\x1b[2J\n", "*", "~"];
  const script = values.map((value) => sh`printf '%s\\0' ${value}`).join("\n");
  const { stdout } = await new Deno.Command("bash", { args: ["-c", script] }).output();
  deepStrictEqual(new TextDecoder().decode(stdout).split("\0"), [...values, ""]);
});
