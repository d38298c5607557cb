// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives JSON Schemas of the API's JSON from protobuf definitions. @module */

import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { FeatureSet_FieldPresence as Presence } from "@bufbuild/protobuf/wkt";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { ResourceSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { contentOf, isWellKnown } from "./bytes_fields.ts";
import { compressedPairOf } from "./encode.ts";

/** The part of JSON Schema that the API uses. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: "object" | "array" | "string" | "integer" | "number" | "boolean";
  readonly description?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | false;
  readonly items?: Schema;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly format?: string;
  readonly pattern?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly default?: number;
}

/** What a `$ref` has before the name of a schema. */
export const REF_PREFIX = "#/components/schemas/";

/** Any string. */
export const TEXT: Schema = { type: "string" };

const TIME: Schema = { type: "string", format: "date-time" };
const BASE64: Schema = { type: "string", format: "byte" };
const TEXTS: Schema = { type: "object", additionalProperties: TEXT };
const INT32: Schema = { type: "integer", minimum: -(2 ** 31), maximum: 2 ** 31 - 1 };
const UINT32: Schema = { type: "integer", minimum: 0, maximum: 2 ** 32 - 1 };
const INT64: Schema = { type: "string", format: "int64", pattern: "^-?[0-9]{1,19}$" };
const UINT64: Schema = { type: "string", format: "uint64", pattern: "^[0-9]{1,20}$" };

const SCALARS: Readonly<Record<ScalarType, Schema>> = {
  [ScalarType.BOOL]: { type: "boolean" },
  [ScalarType.BYTES]: BASE64,
  [ScalarType.DOUBLE]: { type: "number" },
  [ScalarType.FIXED32]: UINT32,
  [ScalarType.FIXED64]: UINT64,
  [ScalarType.FLOAT]: { type: "number" },
  [ScalarType.INT32]: INT32,
  [ScalarType.INT64]: INT64,
  [ScalarType.SFIXED32]: INT32,
  [ScalarType.SFIXED64]: INT64,
  [ScalarType.SINT32]: INT32,
  [ScalarType.SINT64]: INT64,
  [ScalarType.STRING]: TEXT,
  [ScalarType.UINT32]: UINT32,
  [ScalarType.UINT64]: UINT64,
};

const WELL_KNOWN: Readonly<Record<string, Schema>> = {
  "google.protobuf.Duration": { type: "string", pattern: "^-?[0-9]+(\\.[0-9]{1,9})?s$" },
  "google.protobuf.Timestamp": TIME,
};

const METADATA: Readonly<Record<string, Schema>> = {
  namespace: TEXT,
  type: TEXT,
  id: TEXT,
  version: {
    type: "integer",
    minimum: 0,
    description: "In a write: the version to replace, or 0 to create only.",
  },
  owner: TEXT,
  phase: { type: "string", enum: ["running", "tearingDown"] },
  created: TIME,
  updated: TIME,
  finalizers: { type: "array", items: TEXT },
  labels: TEXTS,
  annotations: TEXTS,
};

/** Collects the named schemas to which other schemas refer. */
export class Schemas {
  readonly named = new Map<string, Schema>();
  readonly #isOfResponses: boolean;

  /** @param isOfResponses Marks the fields that every response has as required. */
  constructor(isOfResponses = false) {
    this.#isOfResponses = isOfResponses;
  }

  /** Names a schema, and returns a reference to it. */
  define(name: string, build: () => Schema): Schema {
    if (!this.named.has(name)) {
      // The placeholder ends the recursion of a message that contains itself.
      this.named.set(name, {}).set(name, build());
    }
    return { $ref: REF_PREFIX + name };
  }

  /** An object with these fields only. A response may lack the `optional` ones. */
  object(properties: Readonly<Record<string, Schema>>, optional: readonly string[] = []): Schema {
    const required = Object.keys(properties).filter((name) => !optional.includes(name));
    return {
      type: "object",
      properties,
      ...this.#isOfResponses && { required },
      additionalProperties: false,
    };
  }

  /** The schema of a message. */
  message(desc: DescMessage): Schema {
    if (isWellKnown(desc)) return WELL_KNOWN[desc.typeName] ?? {};
    if (desc === ResourceSchema) return this.resource();
    return this.define(desc.typeName, () =>
      this.object(
        Object.fromEntries(desc.fields.map((field) => [field.jsonName, this.#field(field)])),
        desc.fields.filter(mayBeAbsent).map(({ jsonName }) => jsonName),
      ));
  }

  /** The schema of a type's resources, or of a resource of any type. */
  resource(type?: ResourceType): Schema {
    return this.define(type?.type ?? "Resource", () =>
      this.object({
        metadata: this.define("Metadata", () => this.object(METADATA, ["created", "updated"])),
        spec: type ? this.message(type.schema) : { type: "object" },
        protoSpec: { ...BASE64, description: "Replaces `spec` for a type that has no schema." },
        yamlSpec: TEXT,
      }, [...type ? [] : ["spec"], "protoSpec", "yamlSpec"]));
  }

  #field(field: DescField): Schema {
    const item = this.#item(field);
    if (field.fieldKind === "list") return { type: "array", items: item };
    return field.fieldKind === "map" ? { type: "object", additionalProperties: item } : item;
  }

  #item(field: DescField): Schema {
    const content = contentOf(field) ?? field.message;
    if (content !== undefined) return content === "text" ? TEXT : this.message(content);
    const values = field.enum?.values.map(({ name }) => name);
    return values ? { type: "string", enum: values } : SCALARS[field.scalar ?? ScalarType.STRING];
  }
}

function mayBeAbsent(field: DescField): boolean {
  return field.presence !== Presence.IMPLICIT ||
    field.fieldKind === "scalar" && contentOf(field) === ResourceSchema ||
    compressedPairOf(field.parent)?.[1] === field.jsonName;
}
