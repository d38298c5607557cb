// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { findFilterSyntax, labelsInUse } from "./class_selector.ts";

const MACHINES = [{ mem: "8", site: "north", ssd: "" }, { site: "south" }, { site: "ssd" }];
const isInUse = labelsInUse(() =>
  MACHINES.map((labels) => ({ labels: labels as Record<string, string> }))
);
const check = (text: string) => findFilterSyntax(text, isInUse);

Deno.test("findFilterSyntax() gives the spelling of a selector", () => {
  const cases = [
    ['room!="hall 2"', /write hall 2 instead/],
    ["a=b, room notin (x, 'hall 2')", /write hall 2 instead/],
    ["cores>=4", /write omni.sidero.dev\/cores instead/],
    ["!label:gpu", /write gpu instead/],
    ["site=N*", /site in \(a, b\)/],
    ["site=north gpu", /write site=north, gpu for several terms, or site in \(north gpu\)/],
    ["site!=north,south", /write site notin \(north, south\)/],
    ["omni.sidero.dev/mem >= 32", /write 32GiB/],
    ["talos=1.13", /write omni.sidero.dev\/talos-version/],
    ["state:available", /only the machine filter/],
  ] as const;
  for (const [text, advice] of cases) match(check(text) ?? "", advice);
});

Deno.test("findFilterSyntax() accepts selectors, and short labels that machines have", () => {
  const texts = [
    "room != hall 2",
    "omni.sidero.dev/cores >= 4",
    "zone=a, !gpu",
    'bay=3.5"',
    "mem>4",
    "storage=ssd",
    "arch=amd64",
    "site=north,gpu",
    "site=north,ssd",
    "site in (north gpu)",
    "omni.sidero.dev/mem >= 34359738368",
  ];
  for (const text of texts) strictEqual(check(text), undefined, text);
});
