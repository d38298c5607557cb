// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sprig's string functions for templates. @module */

import { createHash } from "node:crypto";
import { basename, normalize } from "node:path/posix";
import { formatValue, sprintf } from "./format.ts";
import { FunctionError, type TemplateFunction } from "./template_function.ts";
import { asStringCollection, bytesOf, isList, textOf, type Value } from "./values.ts";

/** The maximum length of the string that one function call creates. */
const MAX_LENGTH = 16 * 2 ** 20;

function onText(change: (text: string) => string | FunctionError): TemplateFunction {
  return { takes: ["string"], call: ([text]) => change(String(text)) };
}

function onTexts(
  count: number,
  change: (...texts: string[]) => Value | FunctionError,
): TemplateFunction {
  return {
    takes: new Array<"string">(count).fill("string"),
    call: (texts) => change(...texts.map(String)),
  };
}

/** Maps each character. As in Go, a character that would become two is left unchanged. */
function eachLetter(text: string, change: (letter: string) => string): string {
  return Array.from(text, (letter) => {
    const changed = change(letter);
    return Array.from(changed).length === 1 ? changed : letter;
  }).join("");
}

function trimAll(cut: string, text: string): string {
  const letters = Array.from(text);
  const unwanted = new Set(cut);
  let [start, end] = [0, letters.length];
  while (start < end && unwanted.has(letters[start] ?? "")) start++;
  while (end > start && unwanted.has(letters[end - 1] ?? "")) end--;
  return letters.slice(start, end).join("");
}

function splitText(separator: string, text: string): string[] {
  return separator === "" ? Array.from(text) : text.split(separator);
}

function fromBase64(text: string): string | FunctionError {
  try {
    return textOf(Uint8Array.fromBase64(text, { lastChunkHandling: "strict" }));
  } catch {
    return new FunctionError('"b64dec" got a string that is not valid base64');
  }
}

function joined([separator, value = null]: readonly Value[]): string {
  const parts = isList(value)
    ? value.filter((part) => part !== null)
    : value === null
    ? []
    : [value];
  return parts.map(formatValue).join(String(separator));
}

function quotedBy(quote: (value: Value) => string): TemplateFunction {
  return {
    takes: [],
    rest: "any",
    call: (values) => values.filter((value) => value !== null).map(quote).join(" "),
  };
}

function indent([width, text]: readonly Value[]): string | FunctionError {
  const lines = String(text).split("\n");
  if (Number(width) < 0) return new FunctionError("the width of an indentation cannot be negative");
  if (Number(width) * lines.length > MAX_LENGTH) {
    return new FunctionError(`the indentation would create more than ${MAX_LENGTH} characters`);
  }
  return lines.map((line) => " ".repeat(Number(width)) + line).join("\n");
}

function digest(algorithm: string): TemplateFunction {
  return onText((text) => createHash(algorithm).update(text).digest("hex"));
}

/** Go's `path.Clean`. */
function cleanPath(path: string): string {
  return normalize(path).replace(/(?<=.)\/$/s, "");
}

/** The functions by name. */
export const TEXT_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  upper: onText((text) => eachLetter(text, (letter) => letter.toUpperCase())),
  lower: onText((text) => eachLetter(text, (letter) => letter.toLowerCase())),
  trim: onText((text) => text.replace(/^[\s\x85]+/u, "").replace(/(?<![\s\x85])[\s\x85]+$/u, "")),
  trimAll: onTexts(2, trimAll),
  trimPrefix: onTexts(
    2,
    (prefix = "", text = "") => text.startsWith(prefix) ? text.slice(prefix.length) : text,
  ),
  trimSuffix: onTexts(
    2,
    (suffix = "", text = "") =>
      text.endsWith(suffix) ? text.slice(0, text.length - suffix.length) : text,
  ),
  replace: onTexts(3, (before = "", after = "", text = "") => text.replaceAll(before, () => after)),
  repeat: {
    takes: ["int", "string"],
    call: ([count, text]) => {
      const size = Number(count) * String(text).length;
      if (Number(count) < 0) {
        return new FunctionError('"repeat" needs a count that is not negative');
      }
      if (size > MAX_LENGTH) {
        return new FunctionError(`"repeat" would create more than ${MAX_LENGTH} characters`);
      }
      return String(text).repeat(Number(count));
    },
  },
  split: onTexts(
    2,
    (separator = "", text = "") =>
      asStringCollection(
        Object.fromEntries(splitText(separator, text).map((part, index) => [`_${index}`, part])),
      ),
  ),
  splitList: onTexts(
    2,
    (separator = "", text = "") => asStringCollection(splitText(separator, text)),
  ),
  join: { takes: ["string", "any"], call: joined },
  quote: quotedBy((value) => sprintf("%q", [formatValue(value)])),
  squote: quotedBy((value) => `'${formatValue(value)}'`),
  b64enc: onText((text) => bytesOf(text).toBase64()),
  b64dec: onText(fromBase64),
  sha1sum: digest("sha1"),
  sha256sum: digest("sha256"),
  sha512sum: digest("sha512"),
  indent: { takes: ["int", "string"], call: indent },
  nindent: {
    takes: ["int", "string"],
    call: (values) => {
      const text = indent(values);
      return typeof text === "string" ? `\n${text}` : text;
    },
  },
  contains: onTexts(2, (part = "", text = "") => text.includes(part)),
  hasPrefix: onTexts(2, (prefix = "", text = "") => text.startsWith(prefix)),
  hasSuffix: onTexts(2, (suffix = "", text = "") => text.endsWith(suffix)),
  nospace: onText((text) => text.replace(/[\s\x85]/gu, "")),
  title: onText((text) =>
    text.replace(
      /(?<=^|[^\w\P{ASCII}]|[\s\x85])./gu,
      (first) => eachLetter(first, (letter) => letter.toUpperCase()),
    )
  ),
  cat: quotedBy(formatValue),
  trunc: {
    takes: ["int", "string"],
    call: ([count, text]) =>
      textOf(
        bytesOf(String(text)).slice(...Number(count) < 0 ? [Number(count)] : [0, Number(count)]),
      ),
  },
  substr: {
    takes: ["int", "int", "string"],
    call: ([start, end, text]) => {
      const bytes = bytesOf(String(text));
      const from = Math.max(0, Number(start));
      const to = Number(end) < 0 ? bytes.length : Math.min(bytes.length, Number(end));
      return from > to
        ? new FunctionError('the start of "substr" is after its end')
        : textOf(bytes.slice(from, to));
    },
  },
  base: onText((path) => path === "" ? "." : basename(path) || "/"),
  dir: onText((path) => cleanPath(path.slice(0, path.lastIndexOf("/") + 1))),
  ext: onText((path) => /\.[^./]*$/.exec(path)?.[0] ?? ""),
  clean: onText(cleanPath),
};
