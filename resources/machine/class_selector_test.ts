// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { findFilterSyntax } from "./class_selector.ts";

const check = (text: string) => findFilterSyntax(text, (key) => key === "mem");

Deno.test("findFilterSyntax() gives the spelling of a selector", () => {
  const cases = [
    ['room!="hall 2"', /write hall 2 instead/],
    ["a=b, room notin (x, 'hall 2')", /write hall 2 instead/],
    ["cores>=4", /write omni.sidero.dev\/cores instead/],
    ["!label:gpu", /write gpu instead/],
    ["site=N*", /site in \(a, b\)/],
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
  ];
  for (const text of texts) strictEqual(check(text), undefined, text);
});
