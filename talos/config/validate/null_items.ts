// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the items of lists and mappings that are null, where Talos expects a structure.
 *
 * @module
 */

import type { ConfigType, StructType } from "../schema/schema.ts";
import type { Fields } from "../schema/decode.ts";

/** The paths of such items in a decoded structure. */
export function findNullItems(struct: StructType, value: Fields, prefix = ""): string[] {
  return Object.entries(value).flatMap(([name, item]) => {
    const type = struct.fields.get(name)?.type;
    return type === undefined ? [] : findBelow(type, item, prefix + name);
  });
}

function findBelow(type: ConfigType, value: unknown, path: string): string[] {
  if (type.form === "list" && Array.isArray(value)) {
    return value.flatMap((item, i) => findBelow(type.item, item, `${path}[${i}]`));
  }
  if (type.form === "map" && value instanceof Map) {
    return [...value].flatMap(([key, item]) => findBelow(type.value, item, `${path}.${key}`));
  }
  if (type.form !== "struct" || typeof value !== "object") return [];
  return value === null ? [path] : findNullItems(type.struct, value as Fields, `${path}.`);
}
