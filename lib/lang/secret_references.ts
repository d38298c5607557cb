// SPDX-License-Identifier: AGPL-3.0-or-later

/** The syntax `$(secret:NAME)`, with which patches and manifests refer to write-only secrets. @module */

import { CodedError } from "../base/errors.ts";
import { REDACTED } from "../base/redact.ts";

const NAME = String.raw`[A-Za-z0-9][\w.-]{0,62}`;

/** Matches a reference. Its first group is the name. */
export const SECRET_REFERENCE = new RegExp(String.raw`\$\(secret:(${NAME})\)`, "g");

/** The rule for the name of a secret, for messages. */
export const SECRET_NAME_RULE =
  'must be 1 to 63 letters, digits, ".", "_" or "-", and start with a letter or digit';

/** Shorter lines of a value are too likely to occur in other text. */
const SHORTEST_LINE = 20;

/** The most text that secrets may add to one configuration or one manifest group, in MiB. */
export const MAX_INSERTED_MIB = 4;

/** Whether this many inserted characters exceed the limit. */
export function isTooMuchInserted(length: number): boolean {
  return length > MAX_INSERTED_MIB << 20;
}

/**
 * Returns a function through which each value must pass before it is inserted. It throws
 * `invalidArgument` at the limit, so that a few references cannot build a huge text.
 */
export function createInsertionLimit(): (value: string) => string {
  let length = 0;
  return (value) => {
    if (!isTooMuchInserted(length += value.length)) return value;
    throw new CodedError(
      "invalidArgument",
      `Cannot insert secrets: their references expand to more than ${MAX_INSERTED_MIB} MiB; use fewer references or smaller values`,
    );
  };
}

/** Whether a text is a valid name of a secret. */
export function isSecretName(text: string): boolean {
  return new RegExp(`^${NAME}$`).test(text);
}

/** The distinct names that a text refers to. */
export function referredSecrets(text: string): string[] {
  return [...new Set(Array.from(text.matchAll(SECRET_REFERENCE), ([, name = ""]) => name))];
}

/** The forms in which a value appears in logs and messages: plain, quoted, base64 and by line. */
export function printedForms(value: string): string[] {
  const lines = value.split("\n").map((line) => line.trim())
    .filter((line) => line.length >= SHORTEST_LINE && !line.startsWith("-----"));
  const base64 = new TextEncoder().encode(value).toBase64();
  return [...new Set([value, JSON.stringify(value).slice(1, -1), base64, value.trim(), ...lines])]
    .filter((form) => form !== "");
}

/** Whether a text contains one of the values, in any of its printed forms. */
export function containsValues(text: string, values: readonly string[]): boolean {
  return values.flatMap(printedForms).some((form) => text.includes(form));
}

/** Replaces the values wherever they appear in a message. */
export function maskValues(
  message: string,
  values: readonly string[],
  mask: string = REDACTED,
): string {
  // The longest first, because one value may contain another.
  return values.flatMap(printedForms).sort((a, b) => b.length - a.length)
    .reduce((text, form) => text.replaceAll(form, mask), message);
}

/**
 * Copies a tree of arrays, maps and plain objects, and replaces each string value.
 *
 * @param replace Receives a string and the keys and indexes that lead to it.
 */
export function mapStrings(
  tree: unknown,
  replace: (text: string, path: readonly string[]) => string,
  path: readonly string[] = [],
): unknown {
  if (typeof tree === "string") return replace(tree, path);
  if (typeof tree !== "object" || tree === null) return tree;
  const below = (item: unknown, key: unknown) => mapStrings(item, replace, [...path, String(key)]);
  if (Array.isArray(tree)) return tree.map(below);
  if (tree instanceof Map) return new Map([...tree].map(([key, item]) => [key, below(item, key)]));
  if (![null, Object.prototype].includes(Object.getPrototypeOf(tree))) return tree;
  return Object.fromEntries(Object.entries(tree).map(([key, item]) => [key, below(item, key)]));
}
