// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a test file runs. A file says so itself, in lines below its license: `// @tier NAME`,
 * `// @lock NAME` for a part of the host that it changes, `// @lock NAME shared` for one that must
 * not change while it runs, and `// @lock NAME 2` if at most two such files may run at once.
 * With `// @parts 2`, it runs as two jobs; see `tests/support/parts.ts`.
 *
 * @module
 */

import { resolve } from "node:path";
import { listFiles, ROOT } from "./tree.ts";

/** `deno task test` runs `quick`; `.ci/run` adds `ci`; its options add `full` and `release`. */
const TIERS = ["quick", "ci", "full", "release"] as const;

export type Tier = typeof TIERS[number];

/** What a test file declares. */
export interface TestFile {
  readonly path: string;
  readonly tier: Tier;
  readonly locks: readonly string[];
  /** The number of jobs that share its steps. */
  readonly parts: number;
  /** Whether its inputs depend on the seed. */
  readonly isRandomized: boolean;
  /** Whether it is randomized, or some of its tests are in the tier `full`. */
  readonly hasMoreInFull: boolean;
}

/** Reads a tier's name; `where` names its origin for the error. */
export function parseTier(name: string, where: string): Tier {
  const tier = TIERS.find((tier) => tier === name);
  if (tier !== undefined) return tier;
  throw new Error(`${where}: unknown tier "${name}"; use ${TIERS.join(", ")}`);
}

/** Reads a file's declarations. The default tier is `quick` beside the code, and `ci` in `tests/`. */
export function describeTestFile(path: string, source: string): TestFile {
  const values = (key: string): string[] =>
    [...source.matchAll(new RegExp(`^// @${key}\\b(.*)$`, "gm"))].map(([, it = ""]) => it.trim());
  const [tier = path.startsWith("tests/") ? "ci" : "quick"] = values("tier");
  const [parts = "1"] = values("parts");
  if (!/^[1-9]$/.test(parts)) throw new Error(`${path}: @parts must be 1 to 9, got "${parts}"`);
  const isRandomized = /\/(?:testing_seed|testing_fuzz|simulate)\.ts"/.test(source);
  return {
    path,
    tier: parseTier(tier, path),
    locks: values("lock"),
    parts: Number(parts),
    isRandomized,
    hasMoreInFull: isRandomized || /\/full_tier\.ts"|\bfull(?:Drill|Scenario)\b/.test(source),
  };
}

/** Reads the declarations of these files, by default of all test files. */
export function listTestFiles(
  paths: readonly string[] = listFiles().filter((file) => file.endsWith("_test.ts")),
): TestFile[] {
  return paths.map((path) => describeTestFile(path, Deno.readTextFileSync(resolve(ROOT, path))));
}

/** Whether a run of these tiers includes a file. */
export function isInTiers(file: TestFile, tiers: readonly Tier[]): boolean {
  return tiers.includes(file.tier) || tiers.includes("full") && file.hasMoreInFull;
}
