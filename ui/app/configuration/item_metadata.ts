// SPDX-License-Identifier: AGPL-3.0-or-later

/** The ID of a patch or a manifest group that an editor writes. @module */

/**
 * Splits a typed name such as `100-ntp`. IDs set the order and must be unique across clusters.
 * Cluster templates number their patches from 200 and 400.
 */
export function parseItemName(cluster: string, typed: string): { id: string; name: string } {
  const [, weight = "500", rest] = /^(?:(\d{1,3})-)?(.*)/.exec(typed.trim().replace(/\s+/g, "-")) ??
    [];
  const name = rest || "draft";
  return { id: `${weight.padStart(3, "0")}-${cluster}-${name}`, name };
}
