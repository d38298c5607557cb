// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures what the aliases of a YAML text expand to, without expanding them. @module */

import type { YamlNode } from "./node.ts";

/** Size of a YAML input, with its aliases expanded. @limit Files and git */
export const MAX_YAML_BYTES = 16 << 20;

/** Size that aliases may add to a YAML input. So a small input causes little work. @limit Files and git */
export const MAX_ALIAS_BYTES = 4 << 20;

/** The size of a node with all aliases expanded. */
export interface Extent {
  /** UTF-8 bytes of all keys and scalars, with their separators. */
  readonly bytes: number;
  /** Levels of mappings and sequences. */
  readonly depth: number;
}

/** Every node needs at least a separator such as `, ` or `: `. */
const SEPARATOR_BYTES = 2;

const encoder = new TextEncoder();
const extents = new WeakMap<YamlNode, Extent>();

/** The length of a text in UTF-8. */
export function byteLength(text: string): number {
  return /\P{ASCII}/u.test(text) ? encoder.encode(text).length : text.length;
}

/** Measures a node. A shared node is visited once, so the time is linear in the source text. */
export function extentOf(node: YamlNode): Extent {
  const known = extents.get(node);
  if (known !== undefined) return known;
  let [bytes, depth] = [SEPARATOR_BYTES, node.kind === "scalar" ? 0 : 1];
  const include = (child: YamlNode): void => {
    const extent = extentOf(child);
    bytes += extent.bytes;
    depth = Math.max(depth, extent.depth + 1);
  };
  if (node.kind === "scalar") bytes += byteLength(node.text);
  else if (node.kind === "seq") node.items.forEach(include);
  else {
    for (const { key, value } of node.entries) {
      bytes += byteLength(key) + SEPARATOR_BYTES;
      include(value);
    }
  }
  const extent = { bytes, depth };
  extents.set(node, extent);
  return extent;
}
