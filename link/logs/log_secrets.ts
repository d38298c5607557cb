// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Redacts join tokens and node tokens from machine logs.
 *
 * Tokens appear in several forms: as kernel arguments, as struct fields, in printed requests, and
 * in JSON that is nested in JSON with escaped quotes.
 *
 * @module
 */

import { REDACTED, redactParameters } from "../../lib/base/redact.ts";

/**
 * The separator between a name and its value, including quotes that may be escaped several times.
 */
const GAP = String.raw`[\\"']{0,16}\s?(?:[:=]|%3D)\s?[\\"']{0,16}`;

/** A value ends at white space, a quote, or a delimiter of a list, a struct or a URL parameter. */
const VALUE = String.raw`[^\s"'\\&,;{}()[\]]+`;

const PATTERNS: readonly RegExp[] = [
  // The node token in the META partition: `{"Fingerprint":"…","Token":"…"}`, or as Go prints the
  // struct.
  new RegExp(String.raw`(\bFingerprint${GAP}[0-9a-f]*[\\"',\s]{1,16}Token${GAP})${VALUE}`, "gi"),
  new RegExp(String.raw`((?:join|unique)[-_ ]?token${GAP})${VALUE}`, "gi"),
  // A signed join token: a version prefix followed by a JSON object in base64.
  /(\bv[123]:)eyJ[A-Za-z0-9+/=]+/g,
];

/** The minimum length of a known secret. A shorter one could match parts of ordinary words. */
export const SHORTEST_KNOWN = 12;

/**
 * Replaces tokens in a line.
 *
 * @param known Secrets to redact wherever they occur. Short ones are redacted only by pattern.
 */
export function redactLogLine(line: string, known: readonly string[] = []): string {
  let text = redactParameters(line);
  for (const pattern of PATTERNS) text = text.replace(pattern, `$1${REDACTED}`);
  for (const secret of known) {
    if (secret.length >= SHORTEST_KNOWN) text = text.replaceAll(secret, REDACTED);
  }
  return text;
}
