// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Prints the result of a command as JSON, as YAML or through a JSONPath template.
 *
 * In the data, a size or a count is a number, a time is RFC 3339 or `null`, and labels are an
 * object. A released field keeps its name and type.
 *
 * @module
 */

import { oneLine } from "../../../lib/base/words.ts";
import { exactJson, parsePathTemplate } from "../../../lib/lang/jsonpath.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import { writeOutput } from "../../output_write.ts";
import { type DataFormat, type Format, isData, templateOf } from "./formats.ts";

/** Formats a whole result. */
export function formatData(format: DataFormat, data: unknown): string {
  const template = templateOf(format);
  if (template !== undefined) {
    // A list is a JSON array here, but users of kubectl expect it under `.items`.
    const root = Array.isArray(data) ? Object.assign([...data], { items: data }) : data;
    return parsePathTemplate(template)(root);
  }
  return format === "json" ? `${exactJson(data, 2)}\n` : writeYaml(JSON.parse(exactJson(data)));
}

/** Formats one item of a stream: a line of JSON, a YAML document, or the result of the template. */
export function formatItem(format: DataFormat, data: unknown): string {
  if (format === "json") return `${exactJson(data)}\n`;
  return `${format === "yaml" ? "---\n" : ""}${formatData(format, data)}`;
}

/** Prints the data, or the text if the format is for people. */
export function print(format: Format, data: unknown, text: () => string): void {
  writeOutput(isData(format) ? formatData(format, data) : text());
}

/** A result both for programs and for people. */
export interface Description {
  readonly data: object;
  readonly text: string;
}

/** Prints a description in the form that the format asks for. */
export function printDescription(format: Format, { data, text }: Description): void {
  print(format, data, () => text);
}

/** Aligns named values, one on each line, and leaves out the empty ones. */
export function formatFields(fields: Readonly<Record<string, readonly string[]>>): string {
  const width = Math.max(...Object.keys(fields).map(({ length }) => length)) + 3;
  return Object.entries(fields).flatMap(([name, values]) =>
    values.filter(Boolean).map((value, at) =>
      `${(at === 0 ? `${name}:` : "").padEnd(width)}${oneLine(value)}\n`
    )
  ).join("");
}

/** A time in RFC 3339, to the second; `null` for 0. */
export function timeOrNull(ms: number): string | null {
  return ms === 0 ? null : new Date(ms).toISOString().replace(/\.\d+/, "");
}
