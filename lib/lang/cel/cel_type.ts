// SPDX-License-Identifier: AGPL-3.0-or-later

/** The CEL types that the type checker works with. @module */

/** The type of a CEL value; `dyn` matches any type. */
export type CelType =
  | { readonly kind: ScalarKind }
  | { readonly kind: "list" | "optional"; readonly of: CelType }
  | { readonly kind: "map"; readonly key: CelType; readonly of: CelType }
  | { readonly kind: "object"; readonly fields: ReadonlyMap<string, CelType> };

/** The name of a CEL type that has no element or field types. */
export type ScalarKind =
  | "bool"
  | "bytes"
  | "double"
  | "duration"
  | "dyn"
  | "int"
  | "null"
  | "string"
  | "timestamp"
  | "type"
  | "uint";

/** Creates a scalar type. */
export function scalar(kind: ScalarKind): CelType {
  return { kind };
}

/** Formats a type for error messages. */
export function showType(type: CelType): string {
  switch (type.kind) {
    case "list":
      return `list(${showType(type.of)})`;
    case "optional":
      return `optional(${showType(type.of)})`;
    case "map":
      return `map(${showType(type.key)}, ${showType(type.of)})`;
    default:
      return type.kind;
  }
}
