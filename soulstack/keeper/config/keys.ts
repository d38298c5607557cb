// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Helpers that declare the common types of `keeper.yml` keys, such as durations, addresses and
 * Vault references.
 *
 * @module
 */

import { key, type KeyOptions, type Schema } from "../../../lib/lang/config/schema.ts";
import {
  parseBind,
  parseFlag,
  parseIntegerInRange,
  parseText,
  parseTimeSpan,
} from "../../../lib/lang/config/values.ts";
import type { HostPort } from "../../../lib/lang/host_port.ts";
import { parseReference, VAULT_PREFIX } from "../../destiny/secrets.ts";

/** Declares a duration key, parsed into milliseconds. */
export function duration(fallback: string, doc: string): Schema<number> {
  return key({ syntax: "duration", doc, fallback, parse: parseTimeSpan(1, "above zero") });
}

export function whole(fallback: number, least: number, most: number, doc: string): Schema<number> {
  return key({
    syntax: `${least} to ${most}`,
    doc,
    fallback,
    parse: parseIntegerInRange(least, most),
  });
}

export function flag(fallback: boolean, doc: string): Schema<boolean> {
  return key({ syntax: "true or false", doc, fallback, parse: parseFlag });
}

export function bind(fallback: string, doc: string): Schema<HostPort> {
  return key({ syntax: "host:port", doc, fallback, parse: parseBind });
}

export function text(doc: string): KeyOptions<string> {
  return { syntax: "text", doc, parse: parseText };
}

export function file(doc: string): KeyOptions<string> {
  return { ...matching(/^[^\n]+$/, "the path of a file", doc), syntax: "file", secret: true };
}

export function matching(pattern: RegExp, syntax: string, doc: string): KeyOptions<string> {
  return {
    syntax,
    doc,
    parse: (value) =>
      typeof value === "string" && pattern.test(value)
        ? { ok: value }
        : { rule: `must be ${syntax}` },
  };
}

/**
 * Errors never quote the value, because users often put the secret itself in place of a reference.
 */
export function reference(doc: string): KeyOptions<string> {
  return {
    syntax: "reference",
    doc,
    secret: true,
    parse: (value) =>
      typeof value === "string" && value.startsWith(VAULT_PREFIX) &&
        parseReference(value.slice(VAULT_PREFIX.length))
        ? { ok: value }
        : { rule: 'must be "vault:<mount>/<path>" or "vault:<mount>/<path>#<field>"' },
  };
}
