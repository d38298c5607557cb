// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { moveLeadingOptions, renameTalosContext } from "./leading_options.ts";

const LINES: readonly (readonly [typed: string, meant: string])[] = [
  ["ctl -n a -oyaml get b", "ctl get -n a -oyaml b"],
  ["--endpoint=a ctl --namespace edit get b", "ctl get --endpoint=a --namespace edit b"],
  ["ctl get b -o json", "ctl get b -o json"],
  ["--endpoint a serve", "--endpoint a serve"],
  ["ctl -n", "ctl -n"],
  ["--context a ctl get b", "ctl get --context a b"],
  ["ctl cluster adopt --context a", "ctl cluster adopt --talos-context a"],
  [
    "ctl --context a cluster adopt --context=b",
    "ctl cluster --context a adopt --talos-context=b",
  ],
  ["ctl cluster status adopt --context a", "ctl cluster status adopt --context a"],
];

for (const [typed, meant] of LINES) {
  Deno.test(`moveLeadingOptions() reads ${typed}`, () => {
    strictEqual(renameTalosContext(moveLeadingOptions(typed.split(" "))).join(" "), meant);
  });
}
