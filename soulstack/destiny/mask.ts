// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Masks secrets in free-form data before the data is returned by the API or written to the audit
 * log.
 *
 * @module
 */

import { REDACTED } from "../../lib/base/redact.ts";
import { redactTree } from "../../lib/base/redact_tree.ts";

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

/** Like `mask`, but keeps each value that is a Vault reference and nothing else. */
export function maskExceptReferences(tree: unknown): unknown {
  const restore = (plain: unknown, masked: unknown): unknown => {
    if (typeof plain === "string") return REFERENCE.test(plain) ? plain : masked;
    if (typeof masked !== "object" || masked === null) return masked;
    if (Array.isArray(masked)) return masked.map((item, at) => restore(Object(plain)[at], item));
    return Object.fromEntries(
      Object.entries(masked).map(([key, item]) => [key, restore(Object(plain)[key], item)]),
    );
  };
  return restore(tree, mask(tree));
}

const REFERENCE = /^vault:[\w.@-]+(?:\/[\w.@-]+)+(?:#[\w.@-]+)?$/;

/** The body of a PEM private key, also if the output is cut before its end or after its start. */
const KEY_START = /(-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----)[^]*?(?=-----END |$)/g;
const KEY_END = /^[\w+/=\r\n]+(?=-----END [A-Z ]{0,30}PRIVATE KEY-----)/;
/** A setting or a long option, up to the start of its value. */
const NAME =
  /(?<![\w.-])(?:([\w.-]{1,64})["']?[ \t]{0,16}[=:][ \t]{0,16}|--([\w-]{1,64})[ \t]{1,16}(?=[^\s-]))/g;
/** A password hash in the format of crypt(3), as in `/etc/shadow`. */
const PASSWORD_HASH = /\$(?:[1567y]|2[abxy]|gy|apr1|argon2(?:id?|d))\$[\w./=,+$-]{12,}/g;

/**
 * Text in which `passwd` names no secret: a tag of sudoers, the file, the line of nsswitch.conf,
 * and a message of the program.
 */
const NOT_A_SETTING =
  /(?:(?:NO)?PASSWD:\s*(?:[A-Z_]+\b|[/!])|(?<=\/)passwd:|(?<=^|\n|^std\w+: )(?:ch|g)?passwd:[ \t]+(?:(?:files|compat|systemd)\b|\w+ \S))/y;
/** One word of a shell, with its quoted parts and substitutions. */
const SHELL_WORD =
  /(?:'[^']*'?|"(?:\\[^]|[^"\\])*"?|\\[^]?|\$\([^)]*\)?|`[^`]*`?|[^\s;&|<>'"\\`])+/g;
/** Matches at the script of `sh -c` or `su -c`. */
const AT_SCRIPT =
  /(?<=(?:^|[\s/;&|])(?:(?:ba|da|z)?sh|su|runuser)(?: [\w/-]{1,32}){0,4} -[a-z]{0,4}c )/y;

/** Finds the end of each shell word. A plainly quoted script has words of its own. */
function* findWordEnds(text: string, offset = 0): Generator<number, undefined> {
  for (const { 0: word, index } of text.matchAll(SHELL_WORD)) {
    AT_SCRIPT.lastIndex = index;
    if (/^(?:'[^']*'|"[^"\\]*")$/.test(word) && AT_SCRIPT.test(text)) {
      yield* findWordEnds(word.slice(1, -1), offset + index + 1);
    } else yield offset + index + word.length;
  }
}

function isSecretName(name: string): boolean {
  return Object.values(mask({ [name]: "value" }) as object)[0] === REDACTED;
}

/** Finds the names of secrets, each up to the start of its value. */
function findSecretNames(text: string): IteratorObject<RegExpExecArray, undefined> {
  return text.matchAll(NAME).filter(({ 1: name, 2: option, index }) => {
    NOT_A_SETTING.lastIndex = index;
    return isSecretName(name ?? option ?? "") && !NOT_A_SETTING.test(text);
  });
}

function maskValues(line: string): string {
  return String(mask(line)).replace(PASSWORD_HASH, REDACTED);
}

function withoutKeys(text: string): string {
  return text.replace(KEY_START, "$1\n").replace(KEY_END, "");
}

/** A value may contain spaces and quotes, so the rest of the line is masked. */
function maskLine(line: string): string {
  const [found] = findSecretNames(line);
  const end = found ? found.index + found[0].length : line.length;
  return maskValues(line.slice(0, end)) + (end < line.length ? REDACTED : "");
}

/**
 * Masks the same secrets as `maskText` in a shell command, and keeps the program and its other
 * arguments. A value ends with its shell word, unless it is prose or in a here-document.
 */
export function maskCommand(command: string, maskKnown = (text: string) => text): string {
  const text = maskKnown(withoutKeys(command));
  const wordEnds = findWordEnds(text);
  const nextWordEnd = () => wordEnds.next().value ?? text.length;
  const document = `${text}<<`.indexOf("<<");
  let [masked, done, wordEnd] = ["", 0, 0];
  for (const { 0: name, 2: option, index } of findSecretNames(text)) {
    if (index < done) continue;
    const start = index + name.length;
    while (wordEnd <= index) wordEnd = nextWordEnd();
    const isInWord = start < wordEnd || name.endsWith("=");
    const isEmptyVariable = !isInWord && /^\w+=\s/.test(name) && index < document;
    if (isEmptyVariable) continue;
    if (!isInWord && option) wordEnd = nextWordEnd();
    const lineEnd = (text.indexOf("\n", start) + 1 || text.length + 1) - 1;
    const isWord = (isInWord || option) && index < document;
    masked += text.slice(done, start);
    done = Math.max(start, isWord ? wordEnd : lineEnd);
    if (done > start) masked += REDACTED;
  }
  return (masked + text.slice(done)).replace(/\S+/g, maskValues);
}

/**
 * Masks private keys, password hashes, passwords in URLs and values after a name such as `password`
 * in a program's output. `maskKnown` gets the text before its lines are changed.
 */
export function maskText(text: string, maskKnown = (text: string) => text): string {
  return maskKnown(withoutKeys(text)).split("\n").map(maskLine).join("\n");
}
