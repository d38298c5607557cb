// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the JSON of a request. It follows protobuf's JSON mapping, except for resources and the
 * fields of `bytes_fields.ts`. All errors are `invalidArgument`.
 *
 * @module
 */

import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonObject,
  type JsonValue,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import { MetadataSchema, ResourceSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { contentOf, isWellKnown } from "./bytes_fields.ts";
import { findType, getType } from "./types_by_name.ts";
import { MAX_CHANGES } from "../../controllers/shared/change_port.ts";
import { tooManyItems } from "../../lib/rpc/grpc/item_limit.ts";

/** Far more than any message needs. It bounds the recursion over a request. */
const MAX_DEPTH = 32;

/** Whether a value is a JSON object. */
export function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The error for a request that cannot be read. */
export function invalid(why: string): CodedError {
  return new CodedError("invalidArgument", `Cannot read the request: ${why}`);
}

/** Parses a body. An empty one is an empty object. */
export function parseBody(body: Uint8Array): JsonObject {
  let json: JsonValue;
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(body);
    json = text.trim() === "" ? {} : JSON.parse(text);
  } catch (error) {
    // The parser's message may quote the body, which may hold a secret.
    const where = /\(line \d+ column \d+\)$/.exec(formatError(error))?.[0];
    throw invalid(`the body is not valid JSON in UTF-8${where ? ` ${where}` : ""}`);
  }
  if (!isObject(json)) throw invalid("the body must be a JSON object");
  checkDepth(json, 0);
  return json;
}

function checkDepth(json: JsonValue, depth: number): void {
  if (typeof json !== "object" || json === null) return;
  if (depth >= MAX_DEPTH) throw invalid(`the body is nested more than ${MAX_DEPTH} levels deep`);
  for (const item of Object.values(json)) checkDepth(item, depth + 1);
}

/** The error for a field or parameter that does not exist. */
export function unknownName(what: string, path: string, name: string, known: readonly string[]) {
  const nearest = findNearest(name.replace(/[-_]/g, ""), known);
  const advice = nearest !== undefined
    ? `did you mean "${nearest}"?`
    : `${known.length > 0 ? `use ${known.join(", ")}` : "none is accepted here"}`;
  return invalid(`unknown ${what} "${pathTo(path, name.slice(0, 100))}"; ${advice}`);
}

function pathTo(path: string, name: string): string {
  return path === "" ? name : `${path}.${name}`;
}

/** Requires an object that has only the given fields. */
export function readObject(json: JsonValue, path: string, known: readonly string[]): JsonObject {
  if (!isObject(json)) throw invalid(`"${path}" must be an object`);
  const unknown = Object.keys(json).find((name) => !known.includes(name));
  if (unknown !== undefined) throw unknownName("field", path, unknown, known);
  return json;
}

/** Reads a message. `path` is its place in the body. */
export function decodeJson<D extends DescMessage>(
  desc: D,
  json: JsonValue,
  path = "",
): MessageShape<D> {
  const standard = toStandard(desc, json, path);
  try {
    return fromJson(desc, standard);
  } catch (error) {
    throw invalid(formatError(error).slice(0, 500));
  }
}

/** Applies a function to the value of a field, or to each item of a list or a map. */
export function mapItems(
  field: DescField,
  value: JsonValue,
  change: (item: JsonValue, step: string) => JsonValue,
): JsonValue {
  if (field.fieldKind === "list") {
    return Array.isArray(value) ? value.map((item, at) => change(item, `[${at}]`)) : value;
  }
  if (field.fieldKind !== "map") return change(value, "");
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, change(item, `.${key}`)]),
  );
}

/** Converts to protobuf's JSON mapping, and refuses unknown fields with their path. No list of messages needs more items than a change set. */
function toStandard(desc: DescMessage, json: JsonValue, path: string): JsonValue {
  if (isWellKnown(desc)) return json;
  if (desc === ResourceSchema) return toStandardResource(json, path);
  const object = { ...readObject(json, path, desc.fields.map(({ jsonName }) => jsonName)) };
  for (const field of desc.fields) {
    const value = Object.hasOwn(object, field.jsonName) ? object[field.jsonName] : undefined;
    const [{ message }, content] = [field, contentOf(field)];
    if (value === undefined || value === null || !message && !content) continue;
    if (Array.isArray(value) && value.length > MAX_CHANGES) {
      throw tooManyItems(pathTo(path, field.jsonName), MAX_CHANGES);
    }
    object[field.jsonName] = mapItems(field, value, (item, step) => {
      const where = pathTo(path, field.jsonName) + step;
      if (message !== undefined) return toStandard(message, item, where);
      if (typeof content === "object") return encodedOf(content, item, where);
      if (typeof item !== "string") throw invalid(`"${where}" must be a string`);
      return new TextEncoder().encode(item).toBase64();
    });
  }
  return object;
}

function encodedOf(desc: DescMessage, json: JsonValue, path: string): string {
  return toBinary(desc, decodeJson(desc, json, path)).toBase64();
}

/** Reads `metadata.version`. Digits in a string are accepted too, as a shell script produces them. */
export function readVersion(version: JsonValue | undefined): number | undefined {
  if (version === undefined || version === null) return undefined;
  if (typeof version !== "object" && /^\d{1,15}$/.test(`${version}`)) return Number(version);
  throw invalid('"metadata.version" must be a whole number that is not negative');
}

function toStandardResource(json: JsonValue, path: string): JsonValue {
  const { metadata, spec, ...encoded } = readObject(json, path, [
    "metadata",
    "spec",
    "protoSpec",
    "yamlSpec",
  ]);
  const where = pathTo(path, "metadata");
  const given = readObject(metadata ?? {}, where, Object.keys(MetadataSchema.field));
  const name = typeof given.type === "string" ? given.type : "";
  const hasSpec = spec !== undefined && spec !== null;
  if (hasSpec && encoded.protoSpec) throw invalid('give either "spec" or "protoSpec", not both');
  const type = hasSpec ? getType(name, "invalidArgument") : findType(name);
  return {
    metadata: {
      ...given,
      type: type?.type ?? given.type ?? "",
      namespace: given.namespace ?? type?.namespace ?? "",
      version: `${readVersion(given.version) || "undefined"}`,
      phase: given.phase ?? "running",
    },
    spec: type && hasSpec
      ? { ...encoded, protoSpec: encodedOf(type.schema, spec, pathTo(path, "spec")) }
      : encoded,
  };
}
