// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { moveLeadingOptions } from "./leading_options.ts";

const LINES: readonly (readonly [typed: string, meant: string])[] = [
  ["ctl -n a -oyaml get b", "ctl get -n a -oyaml b"],
  ["--endpoint=a ctl --namespace edit get b", "ctl get --endpoint=a --namespace edit b"],
  ["ctl get b -o json", "ctl get b -o json"],
  ["--endpoint a serve", "--endpoint a serve"],
  ["ctl -n", "ctl -n"],
];

for (const [typed, meant] of LINES) {
  Deno.test(`moveLeadingOptions() reads ${typed}`, () => {
    strictEqual(moveLeadingOptions(typed.split(" ")).join(" "), meant);
  });
}
