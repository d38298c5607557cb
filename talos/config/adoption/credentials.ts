// SPDX-License-Identifier: AGPL-3.0-or-later

/** Replaces the credentials in derived patches by references to write-only secrets. @module */

import { mapStrings } from "../../../lib/lang/secret_references.ts";
import type { YamlValue } from "../../../lib/lang/yaml/write.ts";
import { isSecretPath } from "../redact.ts";
import { REDACTED_VALUE } from "../schema/scalars.ts";
import { type ConfigType, documentType, MAIN_KIND } from "../schema/schema.ts";
import { findCredentials, type Found, isCredential } from "./credential_search.ts";
import { mapUnknownFields } from "../schema/unknown_fields.ts";

/** The start of the names of the secrets that an adoption creates. */
export const SECRET_PREFIX = "adopted-";

/** The server's limits are 64 KiB and 100 secrets. Some are left for the user. */
const MAX_BYTES = 64 << 10;
const MAX_SECRETS = 80;

/** The names of secrets, by their values. */
export type SecretNames = Map<string, string>;

function childOf(parent: unknown, step: string): unknown {
  return parent instanceof Map ? parent.get(step) : Object(parent)[step];
}

/** Talos parses other types, such as URLs and base64, before a secret could be inserted. */
function isFreeText(kind: string, path: readonly string[]): boolean {
  const struct = documentType(kind);
  let type: ConfigType | undefined = struct && { form: "struct", struct, isPointer: false };
  for (const step of path) {
    if (type?.form === "struct") type = type.struct.fields.get(step)?.type;
    else if (type?.form === "list") type = type.item;
    else if (type?.form === "map") type = type.value;
  }
  return type?.form === "scalar" && ["str", "trimmed", "any", "arg"].includes(type.scalar);
}

/** The credentials in the text at a path of a document. */
export function credentialsAt(
  document: unknown,
  kind: string,
  path: readonly string[],
  text: string,
): Found[] {
  const key = path.findLast((step) => !/^\d+$/.test(step)) ?? "";
  if (key === "$patch" || text === "") return [];
  // A container's variable has its name beside its value.
  const hint = key === "value"
    ? String([...path.slice(0, -1), "name"].reduce<unknown>(childOf, document))
    : key;
  const isSecretFile = kind === "InlineDataVolumeConfig" && key === "contents" &&
    childOf(document, "secret") === true;
  const isWhole = isSecretFile || isSecretPath(kind, path) || isCredential(hint, text);
  return isWhole ? [{ start: 0, end: text.length, hint }] : findCredentials(text);
}

/** The name does not depend on the value, so it tells nothing about it. */
function nameOf(value: string, hint: string, names: SecretNames): string | undefined {
  const known = names.get(value);
  if (known !== undefined) return known;
  if (names.size >= MAX_SECRETS || new TextEncoder().encode(value).length > MAX_BYTES) return;
  const words = hint.replace(/([a-z])([A-Z])/g, "$1-$2").toLowerCase().match(/[a-z\d]+/g) ?? [];
  const stem = SECRET_PREFIX + words.join("-").slice(0, 48);
  const taken = new Set(names.values());
  let name = stem;
  for (let number = 2; taken.has(name); number++) name = `${stem}-${number}`;
  names.set(value, name);
  return name;
}

/**
 * Replaces the credentials of a patch document, and adds them to `names`. Those that cannot be a
 * secret stay in `stored`, and are masked in `shown`.
 */
export function concealCredentials(
  document: YamlValue,
  names: SecretNames,
): { readonly stored: YamlValue; readonly shown: YamlValue } {
  const kind = String(childOf(document, "kind") ?? MAIN_KIND);
  const replace = (other: (value: string) => string) =>
    mapStrings(document, (text, path) => {
      // A multi-line value that begins with a space cannot take a secret.
      const canRefer = isFreeText(kind, path) && !(/^\n* /.test(text) && text.includes("\n"));
      let [result, at] = ["", 0];
      for (const { start, end, hint } of credentialsAt(document, kind, path, text)) {
        const value = text.slice(start, end);
        const name = canRefer ? nameOf(value, hint, names) : undefined;
        result += text.slice(at, start) + (name ? `$(secret:${name})` : other(value));
        at = end;
      }
      return result + text.slice(at);
    }) as YamlValue;
  const masked = { kind, value: replace(() => REDACTED_VALUE) };
  const shown = mapUnknownFields(masked, () => REDACTED_VALUE) as YamlValue;
  return { stored: replace((value) => value), shown };
}
