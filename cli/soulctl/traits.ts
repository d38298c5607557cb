// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the arguments of the subcommands that change traits (key-value attributes). @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Fields } from "./client.ts";

/** Returns the request fields for `remove KEY…`, or for another mode with `KEY=VALUE…`. */
export function parseTraitChange(mode: unknown, words: unknown): Fields {
  if (mode === "remove") return { mode, keys: String(words).match(/[^\s,]+/g) ?? [] };
  const pairs = (words as string[]).map((word) => {
    const [, key, value] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
    if (key !== undefined) return [key.trim(), value];
    throw new CodedError("invalidArgument", `A trait must be written as KEY=VALUE: got "${word}"`);
  });
  return { mode, traits: Object.fromEntries(pairs) };
}
