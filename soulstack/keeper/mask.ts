// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Masks secrets in free-form data before the data is returned by the API or written to the audit
 * log.
 *
 * @module
 */

import { REDACTED } from "../../base/redact.ts";
import { redactTree } from "../../base/redact_tree.ts";

/** Masks values under secret-like keys, Vault references, private keys and passwords in URLs. */
export function mask(tree: unknown): unknown {
  return redactTree(tree, {
    names: /(?:jwt|signingkey|passwords|secrets|tokens)$/,
    text: (text) =>
      /vault:[\w.@-]+\/|PRIVATE KEY-----/.test(text)
        ? REDACTED
        : text.replace(/(:\/\/[^\s/:@]*:)[^\s/]+@/g, `$1${REDACTED}@`),
  });
}

/** The body of a PEM private key, also if the output is cut before its end or after its start. */
const KEY_START = /(-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----)[^]*?(?=-----END |$)/g;
const KEY_END = /^[\w+/=\r\n]+(?=-----END [A-Z ]{0,30}PRIVATE KEY-----)/;
/** A setting or a long option, up to the start of its value. */
const NAME =
  /(?<![\w.-])(?:([\w.-]{1,64})["']?[ \t]{0,16}[=:][ \t]{0,16}|--([\w-]{1,64})[ \t]{1,16}(?=[^\s-]))/g;
/** A password hash in the format of crypt(3), as in `/etc/shadow`. */
const PASSWORD_HASH = /\$(?:[1567y]|2[abxy]|gy|apr1|argon2(?:id?|d))\$[\w./=,+$-]{12,}/g;

function isSecretName(name: string): boolean {
  return Object.values(mask({ [name]: "value" }) as object)[0] === REDACTED;
}

/** A value may contain spaces and quotes, so the rest of the line is masked. */
function maskLine(line: string): string {
  const found = line.matchAll(NAME).find(([, name, option]) => isSecretName(name ?? option ?? ""));
  const end = found ? found.index + found[0].length : line.length;
  return String(mask(line.slice(0, end))).replace(PASSWORD_HASH, REDACTED) +
    (end < line.length ? REDACTED : "");
}

/**
 * Masks private keys, password hashes, passwords in URLs and values after a name such as `password`
 * in a program's output. `maskKnown` gets the text before its lines are changed.
 */
export function maskText(text: string, maskKnown = (text: string) => text): string {
  return maskKnown(text.replace(KEY_START, "$1\n").replace(KEY_END, "")).split("\n").map(maskLine)
    .join("\n");
}
