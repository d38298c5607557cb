// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and counts the results of `deno test`. @module */

/** One test of a report; steps count as tests. */
export interface TestCase {
  readonly name: string;
  readonly seconds: number;
  readonly outcome: "passed" | "failed" | "skipped";
}

/** Counts of a run. */
export interface Totals {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

const ENTITIES: Readonly<Record<string, string>> = {
  "&lt;": "<",
  "&gt;": ">",
  "&quot;": '"',
  "&apos;": "'",
  "&amp;": "&",
};

/** Reads the JUnit report that `deno test` writes. */
export function parseReport(xml: string): TestCase[] {
  const cases: TestCase[] = [];
  for (
    const [, attributes, body] of xml.matchAll(
      /<testcase\b([^>]*?)(?:\/>|>([\s\S]*?)<\/testcase>)/g,
    )
  ) {
    const attribute = (name: string): string =>
      attributes?.match(new RegExp(`\\b${name}="([^"]*)"`))?.[1] ?? "";
    cases.push({
      name: attribute("name").replace(/&\w+;/g, (entity) => ENTITIES[entity] ?? entity),
      seconds: Number(attribute("time")) || 0,
      outcome: /<(?:failure|error)\b/.test(body ?? "")
        ? "failed"
        : /<skipped\b/.test(body ?? "")
        ? "skipped"
        : "passed",
    });
  }
  return cases;
}

/**
 * Counts a run.
 *
 * A run that ends with an error but reports no failed test did not load a module, leaked, or was
 * killed: that counts as one failure.
 */
export function countTotals(cases: readonly TestCase[], exitCode: number): Totals {
  const count = (outcome: TestCase["outcome"]): number =>
    cases.filter((test) => test.outcome === outcome).length;
  const failed = count("failed");
  const unreported = failed === 0 && exitCode !== 0;
  return {
    passed: count("passed"),
    failed: unreported ? 1 : failed,
    skipped: count("skipped"),
  };
}
