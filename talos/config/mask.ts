// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Masks the diffs of plans, which are posted to pull requests and kept in CI logs. They quote patches
 * that their readers may not see.
 *
 * Free text, such as variables, files and headers, can hold a secret in any form, so only names and
 * the values of well-known settings are shown. Elsewhere, what looks like a credential is masked.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { REDACTED, redactUrlPasswords } from "../../lib/base/redact.ts";
import { findCredentials, type Found, isCredential } from "./adoption/credential_search.ts";
import { credentialsAt } from "./adoption/credentials.ts";
import { encodeConfig, loadConfig } from "./config_load.ts";
import { diffTexts } from "./diff.ts";
import { REDACTED_VALUE } from "./schema/scalars.ts";
import { MAIN_KIND } from "./schema/schema.ts";

const FREE_TEXT =
  /^(?:contents?|env|environment|variables|auth|value|(?:string|binary)?data|manifest|pods?|args|command|\w*headers|embedded\w+)$/i;

/** The last word of a setting whose value is no secret. */
const HARMLESS_NAME =
  /(?:^|_)(?:tz|timezone|lang|language|locale|lc_[a-z]+|godebug|gogc|gomaxprocs|gomemlimit|proxy|level|format|region|zone|host|hostname|domain|port|protocol|name|namespace|kind|version|image|policy|path|dir|mode|type|cpu|memory|storage|size|timeout|interval|ipam|cidrs?|mtu|backend|algorithm|strategy)$/;
const SECRET_WORD =
  /pass|secret|token|key|credential|auth|hook|(?:^|_)(?:pwd?|pin|code|salt|seed)(?:_|$)/;
const SWITCH = /^(?:true|false|yes|no|on|off|null|[|>][-+]?|\[\]?|\{\}?)$/i;
/** A small quantity, or a text that is too short to be a secret. */
const SHORT = /^(?:\d{1,5}(?:\.\d{1,2})?(?:[smh%]|ms|[kMG]i?B?)?|.{1,3})$/;
const REFERENCE_SOURCE = String.raw`\$\(secret:[\w.@-]+\)`;
const REFERENCE = new RegExp(`^${REFERENCE_SOURCE}$`);

/** A line with a name and a value. The padding of base64 is no assignment. */
const ASSIGNMENT =
  /^(\s*(?:- |export )?["']?([\w./-]{1,80})["']?(?: ?=(?!=|$) ?|:(?: +|$)))(.*?)(\r?)$/s;
/** A blank line, brackets, a separator of documents, or the heading of a section. */
const STRUCTURE = /^\s*(?:[[\]{},]*|---|\[{1,2}\w[\w."'/:* -]*\]{1,2})\s*$/;

/** Whoever knows a whole schematic ID can get its join token from the image factory. */
const HIDDEN_ENDS =
  /(\/[0-9a-f]{12}(?=[0-9a-f]{52}\b)|\b(?:Bearer|Basic) |\btalos\.config\.(?:inline|early)=)([\w+/=.~-]{8,})/g;
/** A parameter of a URL may be its signature. */
const URL_PARAMETER = /([?&](?!ref=|version=)[\w.-]{1,80}=)([\w%+/=.~-]{8,})/g;
const KERNEL_VARIABLE = /(\btalos\.environment=(\w+)=)(\S+)/g;

const MASK = new RegExp(`${REDACTED}[0-9a-f]{16}`, "g");

const HIDDEN = `(?:${MASK.source}|${REFERENCE_SOURCE})`;

/** A mask or a reference, also as the password of a URL, and the digest of an image. */
const SAFE_PARTS = new RegExp(`:${HIDDEN}@|${HIDDEN}|@sha256:[0-9a-f]{64}`, "g");
/** Further settings, a login, or a word that is long enough to be a token. */
const MORE_THAN_A_SETTING = /[\s?&;@]|[a-z\d]{24}/i;

/** The masks of different values differ until {@linkcode diffMasked} has compared them. */
function maskOf(value: string): string {
  if (value === "" || value === REDACTED_VALUE || REFERENCE.test(value)) return value;
  return REDACTED + createHash("sha256").update(value).digest("hex").slice(0, 16);
}

function maskRanges(text: string, find: (text: string) => readonly Found[]): string {
  let [result, at] = ["", 0];
  // The name in a reference to a secret would pass for its value.
  for (const { start, end } of find(text.replaceAll("$(secret:", "$(______:"))) {
    result += text.slice(at, start) + maskOf(text.slice(start, end));
    at = end;
  }
  return (result + text.slice(at))
    .replace(HIDDEN_ENDS, (_, start, end) => start + maskOf(end))
    .replace(URL_PARAMETER, (_, start, end) => start + maskOf(end))
    .replace(KERNEL_VARIABLE, (_, start, name, value) => start + maskValue(name, value));
}

/** Masks what looks like a credential. Show the result only through {@linkcode diffMasked}. */
export function maskCredentials(text: string): string {
  return maskRanges(text, findCredentials);
}

function maskValue(name: string, value: string): string {
  const words = name.replace(/([a-z])([A-Z])/g, "$1_$2").toLowerCase().replace(/[-./]/g, "_");
  const bare = value.trim().replace(/,$/, "").replace(/^(["'])(.*)\1$/, "$2");
  const isHarmless = SWITCH.test(bare) || REFERENCE.test(bare) ||
    name !== "" && !SECRET_WORD.test(words) && !isCredential(name, bare) &&
      (SHORT.test(bare) ||
        HARMLESS_NAME.test(words) && !MORE_THAN_A_SETTING.test(bare.replace(SAFE_PARTS, "/")));
  return isHarmless ? value : maskOf(value);
}

function maskLine(line: string): string {
  const [, start, name = "", value = "", end = ""] = ASSIGNMENT.exec(line) ?? [];
  if (start !== undefined) return start + maskValue(name, value) + end;
  return STRUCTURE.test(line) ? line : line.replace(/\S.*/s, maskOf);
}

function maskFreeText(name: string, isListed: boolean, text: string): string {
  const rest = maskCredentials(text);
  if (rest.trim().includes("\n")) return rest.split("\n").map(maskLine).join("\n");
  return isListed && !STRUCTURE.test(rest) ? maskLine(rest) : maskValue(name, rest);
}

function childOf(parent: unknown, step: string): unknown {
  return parent instanceof Map ? parent.get(step) : Object(parent)[step];
}

/** Masks a Talos document or a Kubernetes object. Show the result only through {@linkcode diffMasked}. */
export function maskDocument(document: unknown, kind?: string): unknown {
  const ownKind = kind ?? String(childOf(document, "kind") ?? MAIN_KIND);
  const mask = (value: unknown, path: readonly string[], parents: readonly unknown[]): unknown => {
    const below = (item: unknown, key: unknown) =>
      mask(item, [...path, String(key)], [...parents, value]);
    if (Array.isArray(value)) return value.map(below);
    if (value instanceof Map) return new Map([...value].map(([k, item]) => [k, below(item, k)]));
    if (typeof value === "object") {
      if (value === null || ![null, Object.prototype].includes(Object.getPrototypeOf(value))) {
        return value;
      }
      return Object.fromEntries(Object.entries(value).map(([k, item]) => [k, below(item, k)]));
    }
    if (value === undefined || typeof value === "boolean") return value;
    const [text, key = "", parent] = [String(value), path.at(-1), parents.at(-1)];
    const freeAt = path.findIndex((step) => FREE_TEXT.test(step));
    let masked: string;
    if (freeAt === -1 || key === "$patch") {
      if (typeof value !== "string") return value;
      masked = maskRanges(text, (each) => credentialsAt(document, ownKind, path, each));
    } else if (childOf(parents[freeAt], "kind") === "Secret") masked = maskOf(text);
    else {
      // A container's variable has its name beside its value.
      const name = key === "value" ? String(childOf(parent, "name") ?? "") : key;
      masked = maskFreeText(/^contents?$/.test(name) ? "" : name, Array.isArray(parent), text);
    }
    return masked === text ? value : masked;
  };
  return mask(document, [], []);
}

/** Masks a configuration that `redactConfig` has returned, or an empty text. */
export function maskConfig(text: string): string {
  if (text === "") return text;
  return encodeConfig(
    loadConfig(text).map((document) => ({
      ...document,
      value: maskDocument(document.value, document.kind) as typeof document.value,
    })),
  );
}

/** The diff of two masked texts. A masked value that changes is a changed line. */
export function diffMasked(before: string, after: string): string {
  return redactUrlPasswords(diffTexts(before, after)).replace(MASK, REDACTED);
}
