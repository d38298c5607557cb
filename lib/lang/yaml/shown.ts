// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes YAML keys and names safe to show in error messages.
 *
 * A typo can make a secret part of a key: `{token:abc}` without a space is one key, a comma in a
 * password starts a new key, and an over-indented line continues the previous line.
 *
 * @module
 */

import type { MapEntry } from "./node.ts";

/** Longest part of a key that is shown. */
const MAX_SHOWN = 60;

/** Formats an unknown key for a message, and removes any part that may be a value. */
export function showKey(key: string, hasValue: boolean): string {
  const end = key.search(/[:=\s]./s);
  const name = end === -1 ? key : key.slice(0, end);
  if (!hasValue && !/^[A-Za-z_]{0,32}$/.test(name)) return "…";
  return end === -1 || end > MAX_SHOWN ? key.slice(0, MAX_SHOWN) : `${key.slice(0, end + 1)}…`;
}

/** Applies {@linkcode showKey} to a mapping entry. */
export function showKeyOf({ key, value }: Pick<MapEntry, "key" | "value">): string {
  return showKey(key, value.kind !== "scalar" || !value.isPlain || value.text !== "");
}

/** Truncates a string at an embedded `key:value` pair, whose value may be a secret. */
export function showText(text: string): string {
  return text.replace(/(\s[A-Za-z_]\w*:)\S.*/s, "$1…");
}
