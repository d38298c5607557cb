// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { formatValue, parseFigure, updatePage } from "./bench_table.ts";

Deno.test("parseFigure() reads figures and nothing else", () => {
  const figure = { name: "join", value: 1.5, unit: "s" };
  deepStrictEqual(parseFigure('{"name":"join","value":1.5,"unit":"s","extra":1}'), figure);
  const compared = { ...figure, peer: "Go", peerValue: 3 };
  deepStrictEqual(parseFigure(JSON.stringify(compared)), compared);
  for (const line of ["", "text", "{", '{"name":"a"}', '{"name":"a","value":"1","unit":"s"}']) {
    strictEqual(parseFigure(line), undefined);
  }
});

Deno.test("formatValue() writes three digits", () => {
  deepStrictEqual([0, 1.23456, 2, 99.96, 123.456, 54_810, 1_763_162].map(formatValue), [
    "0",
    "1.23",
    "2",
    "100",
    "123",
    "54,800",
    "1,760,000",
  ]);
});

const PAGE = `# Page

<!-- figures: written by \`deno task bench\` -->

| Part  | Figure | Batuta | Peer        | Ratio |
| ----- | ------ | -----: | ----------: | ----: |
| lab   | join   |    1 s |             |       |
| state | Get    |   10/s | 5/s, others |     2 |

- Measured on 2 cores
  of something: \`lab\`, \`state\`.

<!-- end of the figures -->

After it.
`;

const GET = { part: "state", name: "Get", value: 30, unit: "/s", peer: "others", peerValue: 10 };

Deno.test("updatePage() replaces the rows of what was measured", () => {
  const page = updatePage(PAGE, [GET], "2 cores of something");
  const [, lab = "", state = ""] = page.split("| --- | --- | --: | --: | --: |")[1]?.split("\n") ??
    [];
  strictEqual(lab, "| lab | join | 1 s |  |  |");
  strictEqual(state, "| state | Get | 30/s | 10/s, others | 3.0 |");
  match(page, /^# Page\n/);
  match(page, /\nAfter it\.\n$/);
  strictEqual(updatePage(page, [GET], "2 cores of something"), page);
});

Deno.test("updatePage() says of each part what it was measured on", () => {
  match(
    updatePage(PAGE, [GET], "1 core"),
    /\n- Measured on 2 cores of something: `lab`\.\n- Measured on 1 core: `state`\.\n/,
  );
});
