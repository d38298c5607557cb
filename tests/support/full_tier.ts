// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Puts a part of a file into the tier `full`, so that further scenarios stay beside their fixtures.
 * That tier runs every test file that imports this module.
 *
 * @module
 */

/** False only if the runner selects by tier, and without `full`. A file that is named runs whole. */
export const WITH_FULL_TIER: boolean = Deno.env.get("BATUTA_WITHOUT_FULL_TIER") !== "1";

/** Like `Deno.test`, for a test of the tier `full`. */
export const fullTest: (name: string, fn: Deno.TestDefinition["fn"]) => void = WITH_FULL_TIER
  ? Deno.test
  : () => {};

/** Cases of one kind: all of them in the tier `full`, and otherwise only the first. */
export function repetitions<Case>(cases: readonly Case[]): readonly Case[] {
  return WITH_FULL_TIER ? cases : cases.slice(0, 1);
}
