// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hides the values of unknown documents and fields, any of which may be a secret. @module */

import { createHmac } from "node:crypto";
import { NodeText, RawScalar, writeYaml } from "../../lib/lang/yaml/write.ts";
import type { ConfigModel } from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { orderAny } from "./schema/encode.ts";
import { REDACTED_VALUE } from "./schema/scalars.ts";
import { HEADER_FIELDS, isFieldName } from "./schema/unknown_document.ts";
import { listUnknownFields, mapUnknownFields } from "./schema/unknown_fields.ts";

/**
 * Replaces each field below the header.
 *
 * @param key A secret of the cluster. With it, each mask ends in a keyed hash, so that diffs and
 *   checks of the redacted text notice a change.
 */
export function redactUnknown(document: Fields, key?: string): Fields {
  return Object.fromEntries(
    Object.entries(document).filter(([name]) => isFieldName(name)).map(([name, value]) => [
      name,
      HEADER_FIELDS.has(name) && typeof value === "string" ? value : mask(name, value, key),
    ]),
  );
}

/** Replaces the unknown fields of a known kind of document, as {@linkcode redactUnknown} does. */
export function redactUnknownFields(kind: string, document: unknown, key?: string): unknown {
  return mapUnknownFields({ kind, value: document }, ({ name, value }) => mask(name, value, key));
}

/** What stands for the value of an unknown field. */
export function mask(name: string, value: unknown, key: string | undefined): string {
  if (!key || key === REDACTED_VALUE) return REDACTED_VALUE;
  const hash = createHmac("sha256", key).update(`${name} ${writeYaml(orderAny(value))}`);
  return `${REDACTED_VALUE} ${hash.digest("hex").slice(0, 16)}`;
}

/** The values to remove from messages. Shorter ones would garble the words around them. */
export function valuesOfUnknown(model: ConfigModel): string[] {
  return model.filter(({ type }) => type.isUnknown)
    .flatMap(({ value }) => Object.entries(value))
    .flatMap(([name, value]) => HEADER_FIELDS.has(name) ? [] : textsOf(value))
    .concat(listUnknownFields(model).flatMap(({ value }) => textsOf(value)))
    .filter((text) => text.length > 3 && !/^(?:true|false|null)$/.test(text));
}

function textsOf(value: unknown): string[] {
  if (typeof value === "string") return [value];
  if (value instanceof RawScalar || value instanceof NodeText) return [value.text];
  return value instanceof Map || Array.isArray(value) ? [...value.values()].flatMap(textsOf) : [];
}
