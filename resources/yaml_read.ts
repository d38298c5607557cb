// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a YAML spec into its protobuf message, for `apply` and `edit`.
 *
 * String fields keep their literal text, so a version such as 1.10 needs no quotes. Errors give the
 * line, path and reason, but never the value, which may be a secret.
 *
 * Keys match in any case, with or without underscores, so the server's output, the protobuf field
 * names and their camel-case forms all work. Enums take names, and durations text such as `24h`.
 *
 * @module
 */

import {
  create,
  type DescField,
  type DescMessage,
  type DescOneof,
  type Message,
  type MessageShape,
  ScalarType,
} from "@bufbuild/protobuf";
import { CodedError } from "../lib/base/errors.ts";
import { findNearest } from "../lib/base/nearest.ts";
import { parseDuration } from "../lib/lang/duration.ts";
import type { MapNode, Position, ScalarNode, YamlNode, YamlText } from "../lib/lang/yaml/node.ts";
import { StepBudget } from "../lib/lang/yaml/node.ts";
import { isNull, resolveScalar } from "../lib/lang/yaml/resolve.ts";
import { showKeyOf } from "../lib/lang/yaml/shown.ts";

/** Normalizes a field name or a key to the key that the YAML output uses. */
export function keyOf(name: string): string {
  return name.replaceAll("_", "").toLowerCase();
}

/** The parser's state and collected errors. */
interface Context {
  readonly budget: StepBudget;
  readonly position: (offset: number) => Position;
  readonly problems: { readonly line: number; readonly problem: string }[];
}

function report(context: Context, node: YamlNode, problem: string): void {
  context.problems.push({ line: context.position(node.offset).line, problem });
}

function describe(node: YamlNode): string {
  if (node.kind !== "scalar") return node.kind === "seq" ? "a list" : "a mapping";
  switch (resolveScalar(node).type) {
    case "null":
      return "nothing";
    case "int":
    case "float":
      return "a number";
    case "bool":
      return "true or false";
    default:
      return "a string";
  }
}

function entriesOf(node: YamlNode, path: string, context: Context): MapNode["entries"] {
  if (node.kind === "map") return node.entries;
  report(context, node, `${path || "spec"} must be a mapping, not ${describe(node)}`);
  return [];
}

function readInteger(node: ScalarNode, path: string, big: boolean, context: Context): unknown {
  const { type, value } = { value: undefined, ...resolveScalar(node) };
  const whole = typeof value === "bigint"
    ? value
    : type === "str" && /^[-+]?[0-9]+$/.test(node.text)
    ? BigInt(node.text)
    : undefined;
  if (whole !== undefined) return big ? whole : Number(whole);
  report(context, node, `${path} must be a whole number, not ${describe(node)}`);
  return big ? 0n : 0;
}

function readBytes(node: YamlNode, path: string, context: Context): Uint8Array {
  if (node.kind === "scalar") {
    try {
      return Uint8Array.fromBase64(node.text);
    } catch {
      // Reported below.
    }
  }
  const items = node.kind === "seq"
    ? node.items.map((item) => item.kind === "scalar" ? Number(item.text) : NaN)
    : undefined;
  if (items?.every((item) => Number.isInteger(item) && item >= 0 && item <= 255)) {
    return Uint8Array.from(items);
  }
  report(context, node, `${path} must be base64 or a list of byte values`);
  return new Uint8Array();
}

const BIG: ReadonlySet<ScalarType> = new Set([
  ScalarType.INT64,
  ScalarType.UINT64,
  ScalarType.SINT64,
  ScalarType.FIXED64,
  ScalarType.SFIXED64,
]);

function readScalar(type: ScalarType, node: YamlNode, path: string, context: Context): unknown {
  if (type === ScalarType.BYTES) return readBytes(node, path, context);
  const wanted = type === ScalarType.BOOL ? "true or false" : "a single value";
  if (node.kind !== "scalar") {
    report(context, node, `${path} must be ${wanted}, not ${describe(node)}`);
    return type === ScalarType.STRING ? "" : type === ScalarType.BOOL ? false : 0;
  }
  if (type === ScalarType.STRING) return node.text;
  const resolved = resolveScalar(node);
  switch (type) {
    case ScalarType.BOOL:
      if (resolved.type === "bool") return resolved.value;
      report(context, node, `${path} must be ${wanted} without quotes, not ${describe(node)}`);
      return false;
    case ScalarType.DOUBLE:
    case ScalarType.FLOAT:
      if (resolved.type === "int" || resolved.type === "float") return Number(resolved.value);
      report(context, node, `${path} must be a number, not ${describe(node)}`);
      return 0;
    default:
      return readInteger(node, path, BIG.has(type), context);
  }
}

function readEnum(
  field: DescField & { enum: { values: readonly { name: string; number: number }[] } },
  node: YamlNode,
  path: string,
  context: Context,
): number {
  const { values } = field.enum;
  const text = node.kind === "scalar" ? node.text : "";
  const wanted = keyOf(text.replace(/[- ]/g, ""));
  const named = values.find(({ name }) => keyOf(name) === wanted);
  if (named !== undefined) return named.number;
  // The API may have enum numbers that this release has no names for.
  if (/^\d{1,9}$/.test(text)) return Number(text);
  const known = values.map(({ name, number }) => `${name} (${number})`).join(", ");
  report(context, node, `${path} must be one of ${known}`);
  return 0;
}

function readElement(field: DescField, node: YamlNode, path: string, context: Context): unknown {
  context.budget.step();
  if (field.message !== undefined) return readMessage(field.message, node, path, context);
  if (field.scalar !== undefined) return readScalar(field.scalar, node, path, context);
  if (field.enum !== undefined) return readEnum(field, node, path, context);
  return undefined;
}

function readField(field: DescField, node: YamlNode, path: string, context: Context): unknown {
  switch (field.fieldKind) {
    case "list":
      if (node.kind === "seq") {
        return node.items.map((item, index) =>
          readElement(field, item, `${path}[${index}]`, context)
        );
      }
      report(context, node, `${path} must be a list, not ${describe(node)}`);
      return [];
    case "map":
      return Object.fromEntries(
        entriesOf(node, path, context).map(({ key, value }) => [
          key,
          readElement(field, value, `${path}.${key}`, context),
        ]),
      );
    default:
      return readElement(field, node, path, context);
  }
}

function readOneof(oneof: DescOneof, node: YamlNode, path: string, context: Context): unknown {
  const entries = entriesOf(node, path, context);
  const [entry] = entries;
  const field = oneof.fields.find(({ name }) => keyOf(name) === keyOf(entry?.key ?? ""));
  if (entry === undefined || field === undefined || entries.length !== 1) {
    const names = oneof.fields.map(({ name }) => name).join(", ");
    report(context, node, `${path} must have exactly one of ${names}`);
    return { case: undefined };
  }
  const value = readField(field, entry.value, `${path}.${entry.key}`, context);
  return { case: field.localName, value };
}

/**
 * Whether an unknown key is an empty field of another Omni release. An export lists every field of
 * its release, such as `installimage: ""`. A key that resembles a known field is a typo instead.
 */
function isRetired(key: string, value: YamlNode, known: Iterable<string>): boolean {
  const isEmpty = value.kind === "scalar"
    ? value.isPlain ? /^(?:null|false|0)$/.test(value.text) : value.text === ""
    : (value.kind === "seq" ? value.items : value.entries).length === 0;
  return isEmpty && /^\w+$/.test(key) && findNearest(keyOf(key), known) === undefined;
}

const TIMESTAMP = "google.protobuf.Timestamp";
const DURATION = "google.protobuf.Duration";

/** The limit of a protobuf duration: 10,000 years. */
const MAX_DURATION_SECONDS = 315_576_000_000;

function readDuration(node: ScalarNode, path: string, context: Context) {
  const seconds = parseDuration(node.text.trim());
  if (seconds === undefined || !(Math.abs(seconds) <= MAX_DURATION_SECONDS)) {
    report(context, node, `${path} must be a duration in d, h, m or s, such as 24h or 1m30s`);
    return {};
  }
  const total = BigInt(Math.trunc(seconds)) * 1_000_000_000n +
    BigInt(Math.round(seconds % 1 * 1e9));
  return { seconds: total / 1_000_000_000n, nanos: Number(total % 1_000_000_000n) };
}

function adviseField(key: string, members: ReadonlyMap<string, DescField | DescOneof>): string {
  const nearest = members.get(findNearest(keyOf(key), members.keys()) ?? "");
  return nearest === undefined
    ? `its fields are ${[...members.keys()].join(", ")}`
    : `did you mean ${nearest.localName}?`;
}

function readMessage(
  desc: DescMessage,
  node: YamlNode,
  path: string,
  context: Context,
): Message {
  const message = create(desc) as Message & Record<string, unknown>;
  if (desc.typeName === DURATION && node.kind === "scalar") {
    return Object.assign(message, readDuration(node, path, context));
  }
  if (desc.typeName === TIMESTAMP && node.kind === "scalar") {
    const ms = Date.parse(node.text);
    if (Number.isNaN(ms)) {
      report(context, node, `${path} must be a time such as 2026-01-02T03:04:05Z`);
    } else {
      message.seconds = BigInt(Math.floor(ms / 1000));
      message.nanos = (ms - Math.floor(ms / 1000) * 1000) * 1_000_000;
    }
    return message;
  }
  const members = new Map<string, DescField | DescOneof>();
  for (const field of desc.fields) {
    const member = field.oneof ?? field;
    members.set(keyOf(member.name), member);
  }
  for (const { key, keyOffset, value } of entriesOf(node, path, context)) {
    const at = path === "" ? key : `${path}.${key}`;
    const member = members.get(keyOf(key));
    if (member === undefined) {
      if (isRetired(key, value, members.keys())) continue;
      const shown = `${path === "" ? "" : `${path}.`}${showKeyOf({ key, value })}`;
      const problem = `${shown} is not a field of ${desc.typeName}; ${adviseField(key, members)}`;
      report(context, { ...value, offset: keyOffset }, problem);
    } else if (!isNull(value)) {
      message[member.localName] = member.kind === "oneof"
        ? readOneof(member, value, at, context)
        : readField(member, value, at, context);
    }
  }
  return message;
}

/**
 * Parses a spec from a YAML node. Missing and null fields keep their default values.
 *
 * @throws CodedError `invalidArgument` that lists every invalid field.
 */
export function readYamlSpec<S extends DescMessage>(
  schema: S,
  node: YamlNode | undefined,
  text: YamlText,
): MessageShape<S> {
  const context: Context = { budget: new StepBudget(text), position: text.position, problems: [] };
  const message = node === undefined || isNull(node)
    ? create(schema)
    : readMessage(schema, node, "", context);
  const problems = context.problems.map(({ line, problem }) => `line ${line}: ${problem}`);
  if (problems.length > 0) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read the resource's spec: ${problems.join("; ")}`,
      {
        details: { problems, line: context.problems[0]?.line },
      },
    );
  }
  return message as MessageShape<S>;
}
