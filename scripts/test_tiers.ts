// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a test file runs. A file says so itself, in a line such as `// @tier full` below its
 * license.
 *
 * @module
 */

/** `deno task test` runs `quick`; `.ci/run` adds `ci`; `.ci/run --full` adds `full`. */
export const TIERS = ["quick", "ci", "full"] as const;

export type Tier = typeof TIERS[number];

/** Reads a tier's name; `where` names its origin for the error. */
export function parseTier(name: string, where: string): Tier {
  const tier = TIERS.find((tier) => tier === name);
  if (tier !== undefined) return tier;
  throw new Error(`${where}: unknown tier "${name}"; use ${TIERS.join(", ")}`);
}

/** The tier of a test file. The default is `quick` beside the code, and `ci` in `tests/`. */
export function tierOf(file: string, source: string): Tier {
  const name = /^\/\/ @tier\b(.*)$/m.exec(source)?.[1]?.trim();
  if (name !== undefined) return parseTier(name, file);
  return file.startsWith("tests/") ? "ci" : "quick";
}
