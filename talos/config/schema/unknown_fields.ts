// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fields that a Talos release newer than the field tables may have added to a known document. Like
 * an unknown document, such a field is copied unchanged, replaced instead of merged, and secret.
 *
 * The loader keeps them. The validation of a patch and of a generated configuration refuses them,
 * unless the machine's Talos is newer than the field tables.
 *
 * @module
 */

import {
  type ConfigType,
  documentType,
  MAIN_KIND,
  type StructField,
  type StructType,
} from "./schema.ts";
import { HEADER_FIELDS, isFieldName, untypedField } from "./unknown_document.ts";

/** A document whose mappings are objects or maps. */
interface Document {
  readonly kind: string;
  readonly name?: string | undefined;
  readonly value: unknown;
}

/** A field that the tables lack. */
export interface UnknownField {
  /** Such as `machine.files[0].owner` or `LinkConfig/eth0.speed`. */
  readonly id: string;
  readonly name: string;
  readonly value: unknown;
  readonly parent: StructType;
}

/** Whether a key is not in the tables, but a later Talos could add it. */
export function isUnknownField(type: StructType, key: string): boolean {
  if (type.fields.has(key) || !isFieldName(key) || key in Object.prototype) return false;
  // The header and the sections of the main document decide which rules apply to a document.
  const isHeader = documentType(type.name) === type && HEADER_FIELDS.has(key);
  return !isHeader && type !== documentType(MAIN_KIND);
}

/** The fields of a type, followed by the unknown fields that a value of it has. */
export function fieldsWithUnknown(type: StructType, value: object): Iterable<StructField> {
  const names = Object.keys(value).filter((key) => isUnknownField(type, key));
  if (names.length === 0) return type.fields.values();
  return [...type.fields.values(), ...names.sort().map((name) => untypedField(name, "absent"))];
}

/** Copies the value of a document, and replaces the values of its unknown fields. */
export function mapUnknownFields(
  { kind, name, value }: Document,
  replace: (field: UnknownField) => unknown,
): unknown {
  const struct = documentType(kind);
  if (struct === undefined) return value;
  const id = name ? `${kind}/${name}` : kind;
  const root: ConfigType = { form: "struct", struct, isPointer: false };
  return mapValue(root, value, kind === MAIN_KIND ? "" : id, replace);
}

/** The unknown fields of all documents of known kinds. */
export function listUnknownFields(documents: Iterable<Document>): UnknownField[] {
  const found: UnknownField[] = [];
  for (const document of documents) mapUnknownFields(document, (field) => found.push(field));
  return found;
}

function mapValue(
  type: ConfigType,
  value: unknown,
  path: string,
  replace: (field: UnknownField) => unknown,
): unknown {
  switch (type.form) {
    case "list":
      if (!Array.isArray(value)) return value;
      return value.map((item, at) => mapValue(type.item, item, `${path}[${at}]`, replace));
    case "map":
      return mapEntries(
        value,
        (key, item) => mapValue(type.value, item, `${path}.${key}`, replace),
      );
    case "struct":
      return mapEntries(value, (name, item) => {
        const [parent, id] = [type.struct, path === "" ? name : `${path}.${name}`];
        const field = parent.fields.get(name);
        if (field !== undefined) return mapValue(field.type, item, id, replace);
        return isUnknownField(parent, name) ? replace({ id, name, value: item, parent }) : item;
      });
    default:
      return value;
  }
}

function mapEntries(mapping: unknown, replace: (key: string, item: unknown) => unknown): unknown {
  const replaced = ([key, item]: [string, unknown]) => [key, replace(key, item)] as const;
  if (mapping instanceof Map) return new Map(mapping.entries().map(replaced));
  if (typeof mapping !== "object" || mapping === null || Array.isArray(mapping)) return mapping;
  return Object.fromEntries(Object.entries(mapping).map(replaced));
}
