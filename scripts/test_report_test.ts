// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { countTotals, parseReport } from "./test_report.ts";

const REPORT = `<testsuites><testsuite name="a_test.ts">
<testcase name="a() does &lt;b&gt;" classname="./a_test.ts" time="0.250" line="1" col="6"></testcase>
<testcase name="c" time="0.001" />
<testcase name="d" time="0"><failure message="x">text</failure></testcase>
<testcase name="e" time="0"><skipped/></testcase>
</testsuite></testsuites>`;

Deno.test("parseReport() reads names, times and outcomes", () => {
  deepStrictEqual(parseReport(REPORT), [
    { name: "a() does <b>", seconds: 0.25, outcome: "passed" },
    { name: "c", seconds: 0.001, outcome: "passed" },
    { name: "d", seconds: 0, outcome: "failed" },
    { name: "e", seconds: 0, outcome: "skipped" },
  ]);
});

Deno.test("countTotals() counts each outcome", () => {
  deepStrictEqual(countTotals(parseReport(REPORT), 1), { passed: 2, failed: 1, skipped: 1 });
});

Deno.test("countTotals() counts a run that broke without a failed test as a failure", () => {
  deepStrictEqual(countTotals([], 1), { passed: 0, failed: 1, skipped: 0 });
  deepStrictEqual(countTotals([{ name: "a", seconds: 0, outcome: "passed" }], 1), {
    passed: 1,
    failed: 1,
    skipped: 0,
  });
});
