// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Documents that a Talos release newer than the field tables may have. Nothing is known of their
 * fields, so they are copied unchanged, replaced instead of merged, and every value counts as secret.
 *
 * @module
 */

import { talosInside } from "../../../lib/lang/distribution.ts";
import { isLowerVersion, talosMinor } from "../../../lib/lang/version.ts";
import {
  documentType,
  MAIN_KIND,
  PREVIOUS_SCHEMA_VERSION,
  SCHEMA_VERSION,
  type StructField,
  type StructType,
} from "./schema.ts";

/** The fields that identify a document. */
export const HEADER_FIELDS: ReadonlySet<string> = new Set(["apiVersion", "kind", "name"]);

/** Whether a release may have documents and fields that the field tables lack. */
export function isNewerThanSchema(version: string | undefined): boolean {
  if (version === undefined) return false;
  const talos = talosInside(version) ?? version;
  const isPrevious = talosMinor(talos) === talosMinor(PREVIOUS_SCHEMA_VERSION);
  return isLowerVersion(isPrevious ? PREVIOUS_SCHEMA_VERSION : SCHEMA_VERSION, talos);
}

/** Whether a kind is named like those of Talos, but is not in the field tables. */
export function isUnknownKind(kind: unknown): boolean {
  return typeof kind === "string" && /^[A-Z][A-Za-z0-9]{0,63}Config$/.test(kind) &&
    documentType(kind) === undefined;
}

/** Whether a parsed value is a Talos document of an unknown kind. */
export function isUnknownDocument(value: unknown): boolean {
  const { apiVersion, kind } = Object(value);
  return apiVersion === MAIN_KIND && isUnknownKind(kind);
}

/** Keys are shown, and one of another form may be a misplaced value. */
export function isFieldName(key: string): boolean {
  return /^[A-Za-z][\w-]{0,63}$/.test(key);
}

/** A type with exactly these fields, each of which takes any value. */
export function unknownType(kind: string, names: readonly string[]): StructType {
  const fields = new Map(names.map((name) => [name, untypedField(name, "never")]));
  return { name: kind, since: 0, fields, isUnknown: true };
}

/** A field that takes any value, which a patch replaces as a whole. */
export function untypedField(
  name: string,
  isOmittedWhen: StructField["isOmittedWhen"],
): StructField {
  const type = { form: "scalar", scalar: "any", isPointer: false } as const;
  return { name, type, isOmittedWhen, isReplaced: true, since: 0 };
}
