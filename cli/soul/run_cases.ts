// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `soulctl test`: runs the test cases below some paths and prints the results. @module */

import { NEEDS_HOST } from "../../soulstack/destiny/cases/case_file.ts";
import { type Finding, formatFinding, showInvisible } from "../../soulstack/destiny/finding.ts";
import { writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";
import { CaseRunner, findCases } from "./case_runner.ts";
import { findEntry, tidyPath } from "./folders.ts";

/** The options of `soulctl test`. */
export interface TestOptions {
  readonly destiny?: readonly string[];
  readonly skipLive?: true;
  readonly strict?: true;
  readonly output: "text" | "json";
}

/** `warned` is a case whose assertions hold, although a real run with its values would fail. */
type Status = "passed" | "warned" | "failed" | "skipped";

const LABELS = { passed: "ok  ", warned: "WARN", failed: "FAIL", skipped: "skip" };

function statusOf(findings: readonly Finding[], { skipLive, strict }: TestOptions): Status {
  if (skipLive && findings[0]?.code === NEEDS_HOST) return "skipped";
  if (findings.some(({ severity }) => strict || severity === "error")) return "failed";
  return findings.length > 0 ? "warned" : "passed";
}

function formatResult(file: string, status: Status, findings: readonly Finding[]): string {
  const lines = (status === "skipped" ? [] : findings).flatMap((finding) => {
    const [message = "", ...details] = showInvisible(finding.message).split("\n");
    return [formatFinding({ ...finding, message }), ...details.map((line) => `  ${line}`)];
  });
  return [`${LABELS[status]} ${showInvisible(file)}`, ...lines].join("\n     ");
}

/** Runs the cases, and returns the exit code. */
export function runCases(
  paths: readonly string[],
  options: TestOptions,
  write: (text: string) => void = writeOutput,
): number {
  const files = new Set(paths.flatMap((path) => {
    if (findEntry(path) === undefined) throw usageError(`The path "${path}" does not exist`);
    const found = findCases(tidyPath(path));
    if (found.length > 0) return found;
    throw usageError(`There is no test case in "${path}": add scenario/NAME/tests/CASE/case.yml`);
  }));
  const runner = new CaseRunner(options.destiny?.map(tidyPath) ?? []);
  const counts = { passed: 0, warned: 0, failed: 0, skipped: 0 };
  const isJson = options.output === "json";
  for (const file of files) {
    const findings = runner.run(file);
    const status = statusOf(findings, options);
    counts[status]++;
    const would_fail = status === "warned";
    const json = { file, status: would_fail ? "passed" : status, would_fail, findings };
    write(`${isJson ? JSON.stringify(json) : formatResult(file, status, findings)}\n`);
  }
  const { passed, warned, failed, skipped } = counts;
  const doubt = warned > 0 ? `, a real run would fail: ${warned}` : "";
  if (!isJson) write(`passed: ${passed}, failed: ${failed}, skipped: ${skipped}${doubt}\n`);
  return failed > 0 ? 1 : 0;
}
