// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads, counts and writes test results in the JUnit format. @module */

import { stripVTControlCharacters } from "node:util";
import { XMLBuilder, XMLParser } from "fast-xml-parser";

/** One test of a report; steps count as tests. */
export interface TestCase {
  readonly name: string;
  readonly seconds: number;
  readonly outcome: "passed" | "failed" | "skipped";
  /** Why it has failed. */
  readonly message?: string;
}

/** The tests of one process. */
export interface TestSuite {
  readonly name: string;
  readonly cases: readonly TestCase[];
  /** What the process has printed; kept only after a failure. */
  readonly output?: string;
}

/** The results of a run. */
export interface Report {
  /** The commit that was tested; empty in a report of `deno test`. */
  readonly commit: string;
  readonly suites: readonly TestSuite[];
}

/** Counts of a run. */
export interface Totals {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

interface XmlFailure {
  readonly "@message"?: string;
  readonly "#text"?: string;
}

interface XmlCase {
  readonly "@name"?: string;
  readonly "@time"?: string;
  readonly failure?: XmlFailure;
  readonly error?: XmlFailure;
  readonly skipped?: unknown;
}

interface XmlReport {
  readonly testsuites?: {
    readonly properties?: { readonly property?: { readonly "@value"?: string } };
    readonly testsuite?: readonly { readonly "@name"?: string; readonly testcase?: XmlCase[] }[];
  };
}

const ATTRIBUTES = { ignoreAttributes: false, attributeNamePrefix: "@" } as const;

/** Reads a report of `deno test` or of {@linkcode formatReport}. */
export function parseReport(xml: string): Report {
  const { testsuites }: XmlReport = new XMLParser({
    ...ATTRIBUTES,
    alwaysCreateTextNode: true,
    parseTagValue: false,
    isArray: (tag) => tag === "testsuite" || tag === "testcase",
  }).parse(xml);
  return {
    commit: testsuites?.properties?.property?.["@value"] ?? "",
    suites: (testsuites?.testsuite ?? []).map((suite) => ({
      name: suite["@name"] ?? "",
      cases: (suite.testcase ?? []).map(readCase),
    })),
  };
}

function readCase(element: XmlCase): TestCase {
  const common = { name: element["@name"] ?? "", seconds: Number(element["@time"]) || 0 };
  const failure = element.failure ?? element.error;
  if (failure !== undefined) {
    return { ...common, outcome: "failed", message: failure["#text"] || failure["@message"] || "" };
  }
  return { ...common, outcome: element.skipped === undefined ? "passed" : "skipped" };
}

/** Writes a report. */
export function formatReport({ commit, suites }: Report): string {
  const testsuite = suites.map(({ name, cases, output }) => {
    const { failed, skipped } = countTotals(cases);
    return {
      "@name": name,
      "@tests": cases.length,
      "@failures": failed,
      "@skipped": skipped,
      testcase: cases.map(({ name: test, seconds, outcome, message = "" }) => ({
        "@name": toXmlText(test),
        "@classname": name,
        "@time": seconds,
        ...outcome === "failed" && { failure: toXmlText(message) },
        ...outcome === "skipped" && { skipped: "" },
      })),
      ...output !== undefined && { "system-out": toXmlText(output) },
    };
  });
  return new XMLBuilder({ ...ATTRIBUTES, format: true, suppressBooleanAttributes: false }).build({
    "?xml": { "@version": "1.0", "@encoding": "UTF-8" },
    testsuites: { properties: { property: { "@name": "commit", "@value": commit } }, testsuite },
  });
}

/** XML has no way to write most control characters. */
function toXmlText(text: string): string {
  return stripVTControlCharacters(text).replace(/[^\P{Cc}\t\n]/gu, "");
}

/**
 * Adds a failure to a run that ended with an error but reports no failed test: it did not load a
 * module, leaked, or was killed.
 */
export function withExitCode(cases: readonly TestCase[], exitCode: number): readonly TestCase[] {
  if (exitCode === 0 || countTotals(cases).failed > 0) return cases;
  return [...cases, failedCase("it did not load, or did not end", `exit code ${exitCode}`)];
}

/** Fails each skipped test whose name contains none of the expected texts. */
export function withExpectedSkips(
  cases: readonly TestCase[],
  expected: readonly string[],
): readonly TestCase[] {
  return cases.map((test) =>
    test.outcome !== "skipped" || expected.some((text) => test.name.includes(text))
      ? test
      : failedCase(`unexpected skip: ${test.name}`, "Install its tool, or see .ci/expected-skips")
  );
}

/** A failure that is not that of a test's own code. */
export function failedCase(name: string, message: string): TestCase {
  return { name, seconds: 0, outcome: "failed", message };
}

/** Counts each outcome. */
export function countTotals(cases: readonly TestCase[]): Totals {
  const count = (outcome: TestCase["outcome"]): number =>
    cases.filter((test) => test.outcome === outcome).length;
  return { passed: count("passed"), failed: count("failed"), skipped: count("skipped") };
}
