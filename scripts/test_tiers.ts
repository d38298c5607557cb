// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a test file runs. A file says so itself, in lines below its license: `// @tier NAME`,
 * `// @lock NAME` for a part of the host that it changes, `// @lock NAME shared` for one that must
 * not change while it runs, and `// @lock NAME 2` if at most two such files may run at once.
 *
 * @module
 */

/** `deno task test` runs `quick`; `.ci/run` adds `ci`; its options add `full` and `release`. */
const TIERS = ["quick", "ci", "full", "release"] as const;

export type Tier = typeof TIERS[number];

/** What a test file declares. */
export interface TestFile {
  readonly path: string;
  readonly tier: Tier;
  readonly locks: readonly string[];
  /** Whether its inputs depend on the seed, or some of its tests are in the tier `full`. */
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
  return {
    path,
    tier: parseTier(tier, path),
    locks: values("lock"),
    hasMoreInFull: /\/(?:testing_seed|testing_fuzz|simulate|full_tier)\.ts"/.test(source),
  };
}

/** Whether a run of these tiers includes a file. */
export function isInTiers(file: TestFile, tiers: readonly Tier[]): boolean {
  return tiers.includes(file.tier) || tiers.includes("full") && file.hasMoreInFull;
}
