// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs tests and prints the share of each package's lines that they executed.
 *
 * Usage: `coverage.ts [arguments of run_tests.ts]`. The details go to `coverage/lcov.info`. A module
 * that no test loads is not counted, and a process that a test kills reports nothing.
 *
 * @module
 */

import { join, relative } from "node:path";
import { script } from "./ok.ts";
import { isGenerated, isTest, ROOT } from "./tree.ts";

/** Counts of lines. */
export interface Lines {
  readonly executed: number;
  readonly all: number;
}

/** Sums an LCOV report by package, without tests, their helpers and generated code. */
export function sumByPackage(lcov: string, root: string): Map<string, Lines> {
  const sums = new Map<string, Lines>();
  for (const record of lcov.split("end_of_record")) {
    const field = (name: string) => new RegExp(`^${name}:(.*)$`, "m").exec(record)?.[1];
    const file = relative(root, field("SF") ?? "/");
    if (/^\.\.|\/testing(?:_\w+)?\.tsx?$/.test(file) || isTest(file) || isGenerated(file)) continue;
    for (const name of [file.replace(/\/.*/, "/"), "total"]) {
      const { executed = 0, all = 0 } = sums.get(name) ?? {};
      sums.set(name, { executed: executed + Number(field("LH")), all: all + Number(field("LF")) });
    }
  }
  return sums;
}

/** One line for each package, and the total last. */
export function renderCoverage(sums: ReadonlyMap<string, Lines>): string {
  const rows = [...sums].sort(([a], [b]) =>
    Number(a === "total") - Number(b === "total") || a.localeCompare(b, "en")
  );
  return rows.map(([name, { executed, all }]) =>
    `${name.padEnd(14)}${(100 * executed / all).toFixed(1).padStart(6)} % of ${all} lines`
  ).join("\n");
}

async function deno(...args: string[]): Promise<number> {
  return (await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).spawn().status).code;
}

async function main(): Promise<number> {
  const raw = await Deno.makeTempDir({ prefix: "batuta-coverage-" });
  const lcov = join(ROOT, "coverage/lcov.info");
  await Deno.mkdir(join(ROOT, "coverage"), { recursive: true });
  try {
    const options = [`--coverage=${raw}`, "--coverage-raw-data-only"];
    const code = await deno(...script("run_tests.ts", ...options, ...Deno.args));
    const include = `--include=${
      new URL("..", import.meta.url).href.replace(/[$()*+.[\]^|]/g, "\\$&")
    }`;
    if (await deno("coverage", "--lcov", `--output=${lcov}`, include, raw) !== 0) return 1;
    console.log(renderCoverage(sumByPackage(await Deno.readTextFile(lcov), ROOT)));
    return code;
  } finally {
    await Deno.remove(raw, { recursive: true });
  }
}

if (import.meta.main) Deno.exit(await main());
