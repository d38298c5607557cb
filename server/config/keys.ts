// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shorthands for common kinds of configuration keys. @module */

import { key, list, optionalKey, requiredKey, type Schema } from "../../lib/lang/config/schema.ts";
import {
  parseBind,
  parseFlag,
  parseKeyLocation,
  parseText,
  parseTimeSpan,
} from "../../lib/lang/config/values.ts";
import type { HostPort } from "../../lib/lang/host_port.ts";

/** A boolean key. */
export function flag(fallback: boolean, doc: string): Schema<boolean> {
  return key({ syntax: "true, false", fallback, doc, parse: parseFlag });
}

/** The interval of a schedule in ms. `0s` is no schedule. */
export function schedule(fallback: string, doc: string): Schema<number | undefined> {
  const parse = parseTimeSpan(1000, 'at least "1s", or "0s" for no schedule');
  return key<number | undefined>({
    syntax: "duration",
    fallback,
    doc: `${doc} \`0s\` turns the schedule off.`,
    parse: (value) =>
      typeof value === "string" && /^0[smhd]$/.test(value) ? { ok: undefined } : parse(value),
  });
}

/** A listen address. */
export function bind(fallback: string, doc: string): Schema<HostPort> {
  return key({ syntax: "host:port", fallback, doc, parse: parseBind });
}

/** A text key without a default. */
export function optionalText(syntax: string, doc: string): Schema<string | undefined> {
  return optionalKey({ syntax, doc, parse: parseText });
}

/** The location of a key. Messages hide its value, which may be the key by mistake. */
export function keyPlace(syntax: string, doc: string): Schema<string | undefined> {
  return optionalKey({ syntax, doc, secret: true, parse: parseKeyLocation });
}

/** A list of public age keys. */
export function recoveryKeys(doc: string): Schema<readonly string[]> {
  return list(requiredKey({
    syntax: "age1…",
    doc,
    // Treated as a secret, because the private key is easily pasted by mistake.
    secret: true,
    parse: (value) =>
      typeof value === "string" && /^age1[a-z0-9]{58,}$/.test(value.trim())
        ? { ok: value.trim() }
        : { rule: 'must be a public key of age, which begins with "age1"' },
  }));
}
