// SPDX-License-Identifier: AGPL-3.0-or-later

/** Divides the steps of a file that declares `// @parts N`, and so runs as N jobs. @module */

/** The consecutive items that belong to this job; all of them under plain `deno test`. */
export function inThisPart<Item>(items: readonly Item[]): readonly Item[] {
  const [part = 1, parts = 1] = (Deno.env.get("BATUTA_PART") ?? "1/1").split("/").map(Number);
  const end = (count: number): number => Math.round(count * items.length / parts);
  return items.slice(end(part - 1), end(part));
}
