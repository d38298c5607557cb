// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses JSON patches (RFC 6902) and applies them to a single-document configuration. @module */

import jsonPatch from "fast-json-patch";
import { CodedError } from "../../../lib/base/errors.ts";
import { byteLength, MAX_ALIAS_BYTES } from "../../../lib/lang/yaml/expansion.ts";
import { decodeAny } from "../schema/decode.ts";
import { orderAny } from "../schema/encode.ts";
import { StepBudget } from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";
import { toPlain } from "../yaml_read.ts";
import { JSON_PATCH_LAYOUT, writeYaml } from "../../../lib/lang/yaml/write.ts";

/** Hints for the user. They are attached as the error's cause, because the message is Talos's. */
export const EMPTY_PATCH = "the patch is empty or holds only comments; remove it";
export const USE_STRATEGIC =
  "the patch is a list of operations; write the part of the configuration that is to change instead";

/** One parsed operation. */
export type JsonOperation = Readonly<Record<string, unknown>>;

/** Longest path that an operation may name, in characters. */
const MAX_POINTER_LENGTH = 4096;

/** Parses a JSON list of operations; `undefined` if the text is not one. */
export function parseJsonOperations(text: string): readonly JsonOperation[] | undefined {
  try {
    return asOperations(JSON.parse(text));
  } catch {
    return undefined;
  }
}

/** Parses a YAML list of operations; `undefined` if the text is not a list of mappings. */
export function parseYamlOperations(text: string): readonly JsonOperation[] | undefined {
  try {
    const parsed = parseConfigText(text);
    const [root] = parsed.roots;
    if (root === undefined) return [];
    return asOperations(toPlain(decodeAny(root.node, new StepBudget(parsed))));
  } catch (error) {
    if (error instanceof CodedError) return undefined;
    throw error;
  }
}

function asOperations(value: unknown): readonly JsonOperation[] | undefined {
  if (value === null) return [];
  if (!Array.isArray(value)) return undefined;
  return value.every(isPlain) ? value : undefined;
}

/**
 * Applies operations to a text, which must hold exactly one document. The result is printed with
 * sorted keys, because JSON has no order to keep.
 *
 * @throws CodedError `invalidArgument`
 */
export function applyJsonPatch(text: string, operations: readonly JsonOperation[]): string {
  const parsed = parseConfigText(text);
  const [root] = parsed.roots;
  if (root === undefined || parsed.roots.length !== 1) {
    throw new CodedError(
      "invalidArgument",
      "JSON6902 patches are not supported for multi-document machine configuration",
      { cause: new Error(operations.length === 0 ? EMPTY_PATCH : USE_STRATEGIC) },
    );
  }
  let document = toPlain(decodeAny(root.node, new StepBudget(parsed)));
  let copiedBytes = 0;
  for (const operation of operations) {
    // Like aliases, copies can double the document again and again.
    if (operation.op === "copy") copiedBytes += sizeOf(parentOf(document, `${operation.from}/`));
    if (copiedBytes > MAX_ALIAS_BYTES) {
      throw new CodedError(
        "invalidArgument",
        `Cannot apply JSON patch: its copy operations add more than ${MAX_ALIAS_BYTES >> 20} MiB`,
      );
    }
    document = applyOperation(document, operation);
  }
  return writeYaml(orderAny(document), JSON_PATCH_LAYOUT);
}

function sizeOf(value: unknown): number {
  const json = JSON.stringify(value, (_, part) => typeof part === "bigint" ? Number(part) : part);
  return byteLength(json ?? "");
}

function applyOperation(document: unknown, operation: JsonOperation): unknown {
  const { op, path } = operation;
  const fail = (reason: string, cause?: unknown) =>
    new CodedError(
      "invalidArgument",
      `failure applying rfc6902 patches to talos machine config: error in ${op} for path: ` +
        `'${path}': ${reason}`,
      { cause },
    );
  for (const pointer of [path, operation.from]) {
    if (pointer === undefined) continue;
    if (typeof pointer !== "string" || pointer.length > MAX_POINTER_LENGTH) {
      throw fail("want a JSON pointer");
    }
  }
  // As in the library that Talos uses, replacing a missing key adds it.
  const isSetting = op === "replace" && isPlain(parentOf(document, String(path)));
  try {
    const patch = { ...operation, op: isSetting ? "add" : op } as unknown as jsonPatch.Operation;
    return jsonPatch.applyOperation(document, patch, true, true, true).newDocument;
  } catch (error) {
    // The library's error message contains the whole document, secrets included.
    const name = error instanceof Error ? error.name : "";
    throw fail(REASONS[name] ?? "the operation cannot be applied");
  }
}

/** The parent of the value that a JSON pointer refers to, or `undefined`. */
function parentOf(document: unknown, pointer: string): unknown {
  let value = document;
  for (const step of pointer.split("/").slice(1, -1)) {
    const key = step.replaceAll("~1", "/").replaceAll("~0", "~");
    if (Array.isArray(value)) value = value[Number(key)];
    else if (isPlain(value)) value = value[key];
    else return undefined;
  }
  return value;
}

function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

const REASONS: Readonly<Record<string, string>> = {
  OPERATION_PATH_UNRESOLVABLE: "missing value",
  OPERATION_FROM_UNRESOLVABLE: "missing value at from",
  OPERATION_PATH_CANNOT_ADD: "missing parent",
  OPERATION_OP_INVALID: "unknown operation",
  OPERATION_VALUE_REQUIRED: "missing value to set",
  OPERATION_PATH_ILLEGAL_ARRAY_INDEX: "bad position in a list",
  OPERATION_VALUE_OUT_OF_BOUNDS: "position beyond the end of a list",
  TEST_OPERATION_FAILED: "testing value failed",
};
