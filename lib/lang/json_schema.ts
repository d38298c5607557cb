// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds JSON Schemas in draft 7, which every editor's YAML support reads. @module */

/** A schema or a part of one. */
export type JsonSchema = Readonly<Record<string, unknown>>;

/** A complete schema. */
export function schemaDocument(title: string, schema: JsonSchema): JsonSchema {
  return { $schema: "http://json-schema.org/draft-07/schema#", title, ...schema };
}

/** Also accepts an empty value, which YAML reads as null. */
export function orEmpty(schema: JsonSchema): JsonSchema {
  const { type, enum: values } = schema;
  return {
    ...schema,
    ...type !== undefined && { type: [...new Set([type, "null"].flat())] },
    ...Array.isArray(values) && { enum: [...new Set([...values, null])] },
  };
}

/** A mapping that has no other keys than these. */
export function closedMapping(
  properties: Iterable<readonly [string, JsonSchema]>,
  required: readonly string[] = [],
): JsonSchema {
  return {
    type: "object",
    properties: Object.fromEntries(properties),
    ...required.length > 0 && { required },
    additionalProperties: false,
  };
}

/** A pattern for these words in any letter case. The patterns of JSON Schema have no flags. */
export function anyCasePattern(words: readonly string[]): string {
  const either = (letter: string) => `[${letter.toUpperCase()}${letter.toLowerCase()}]`;
  return `^(?:${words.map((word) => word.replace(/[a-z]/gi, either)).join("|")})$`;
}
