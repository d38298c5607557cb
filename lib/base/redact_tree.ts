// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Redacts secrets in nested objects, recognizing them by key names such as `token` or `password`.
 *
 * @module
 */

import { REDACTED } from "./redact.ts";

/**
 * Suffixes of secret key names, in lower case and without separators. Talos also uses a bare `key`
 * for secrets.
 */
const SECRET_NAME =
  /(?:token|tokenid|secret|password|passwd|passphrase|authorization|credentials?|(?:private|preshared|access|secret|api)key)$|^key$/;

/** Deeper values are redacted. This program writes nothing that is nested so deeply. */
const MAX_DEPTH = 64;

export interface RedactTreeOptions {
  /** Applied to every string that is not redacted because of its key. */
  readonly text: (text: string) => string;
  /** Further secret key names, in lower case and without separators. */
  readonly names?: RegExp;
}

/** Returns a JSON-serializable copy in which every value under a secret key is redacted. */
export function redactTree(tree: unknown, { text, names }: RedactTreeOptions): unknown {
  const copy = (value: unknown, isSecret: boolean, depth: number): unknown => {
    if (depth > MAX_DEPTH || value instanceof Uint8Array) return REDACTED;
    if (typeof value === "string") return isSecret && value !== "" ? REDACTED : text(value);
    if (typeof value === "number" || typeof value === "bigint") {
      return isSecret ? REDACTED : typeof value === "bigint" ? String(value) : value;
    }
    if (typeof value !== "object" || value === null) return value;
    if ("toJSON" in value && typeof value.toJSON === "function") {
      return copy(value.toJSON(), isSecret, depth + 1);
    }
    if (Array.isArray(value)) return value.map((item) => copy(item, isSecret, depth + 1));
    const entries = value instanceof Map ? [...value] : Object.entries(value);
    return Object.fromEntries(entries.map(([key, item]) => {
      const name = String(key).toLowerCase().replace(/[-_]/g, "");
      return [
        key,
        copy(item, isSecret || SECRET_NAME.test(name) || names?.test(name) === true, depth + 1),
      ];
    }));
  };
  return copy(tree, false, 0);
}
