// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the value that the JSONPath of a table column selects. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { parsePath } from "../../lib/lang/jsonpath.ts";

function show(value: unknown): string {
  if (value === undefined || value === null) return "";
  if (Array.isArray(value)) return value.map(show).join(",");
  if (typeof value !== "object") return String(value);
  return timeOf(value) ??
    JSON.stringify(value, (_, item) => typeof item === "bigint" ? String(item) : item);
}

/**
 * Formats a protobuf timestamp (`seconds` and `nanos`) in RFC 3339; `undefined` for other objects.
 */
function timeOf(value: object): string | undefined {
  const { seconds, nanos, ...rest } = value as Readonly<Record<string, unknown>>;
  const isTime = typeof seconds === "number" && typeof nanos === "number" &&
    Object.keys(rest).length === 0 && Math.abs(seconds) < 8e12;
  return isTime ? new Date(seconds * 1000).toISOString().replace(".000Z", "Z") : undefined;
}

/** Formats the value at a path. Returns an empty string for a missing value or an invalid path. */
export function valueAt(value: unknown, path: string): string {
  try {
    return parsePath(path.trim().replace(/^\{|\}$/g, ""))([value]).map(show).join(",");
  } catch (error) {
    if (error instanceof CodedError) return "";
    throw error;
  }
}
