// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import {
  countTotals,
  formatReport,
  parseReport,
  type TestCase,
  withExitCode,
  withExpectedSkips,
} from "./test_report.ts";

const REPORT = `<testsuites><testsuite name="a_test.ts">
<testcase name="a() does &lt;b&gt;" classname="./a_test.ts" time="0.250" line="1" col="6"></testcase>
<testcase name="c" time="0.001" />
<testcase name="d" time="0"><failure message="x">text</failure></testcase>
<testcase name="e" time="0"><skipped/></testcase>
</testsuite></testsuites>`;

const CASES: readonly TestCase[] = [
  { name: "a() does <b>", seconds: 0.25, outcome: "passed" },
  { name: "c", seconds: 0.001, outcome: "passed" },
  { name: "d", seconds: 0, outcome: "failed", message: "text" },
  { name: "e", seconds: 0, outcome: "skipped" },
];

Deno.test("parseReport() reads names, times, outcomes and messages", () => {
  deepStrictEqual(parseReport(REPORT).suites, [{ name: "a_test.ts", cases: CASES }]);
  deepStrictEqual(parseReport("").suites, []);
});

Deno.test("formatReport() keeps the commit, the output, and a message of any characters", () => {
  const message = `\x1b[31m<a> & "b"\x00\n${"<".repeat(5_000)}`;
  const cases = [...CASES, { name: "f", seconds: 1, outcome: "failed", message } as const];
  const xml = formatReport({ commit: "0123", suites: [{ name: "s", cases, output: "log" }] });
  match(xml, /<system-out>log</);
  deepStrictEqual(parseReport(xml), {
    commit: "0123",
    suites: [{
      name: "s",
      cases: [...CASES, { ...cases[4], message: `<a> & "b"\n${"<".repeat(5_000)}` }],
    }],
  });
});

Deno.test("countTotals() counts each outcome", () => {
  deepStrictEqual(countTotals(withExitCode(CASES, 1)), { passed: 2, failed: 1, skipped: 1 });
});

Deno.test("withExitCode() counts a run that broke without a failed test as a failure", () => {
  deepStrictEqual(countTotals(withExitCode([], 1)), { passed: 0, failed: 1, skipped: 0 });
  deepStrictEqual(countTotals(withExitCode(CASES.slice(0, 1), 1)), {
    passed: 1,
    failed: 1,
    skipped: 0,
  });
});

Deno.test("withExpectedSkips() fails only a skipped test that is not listed", () => {
  deepStrictEqual(withExpectedSkips(CASES, ["e"]), CASES);
  deepStrictEqual(countTotals(withExpectedSkips(CASES, ["x"])), {
    passed: 2,
    failed: 2,
    skipped: 0,
  });
});
