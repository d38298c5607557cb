// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the documents of a template as YAML. @module */

import { exactString } from "../../lib/lang/yaml/copy.ts";
import {
  joinDocuments,
  PATCH_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../../lib/lang/yaml/write.ts";
import type { TemplateDocument } from "./model.ts";

/** The fields whose empty value differs from their absence. */
const KEPT_IF_EMPTY = ["systemExtensions", "kernelArgs", "rolling"];

function toYaml(value: unknown): YamlValue {
  if (typeof value === "string") return exactString(value);
  if (Array.isArray(value)) return value.map(toYaml);
  if (typeof value !== "object" || value === null) return value as YamlValue;
  const entries = Object.entries(value).filter(([, item]) => item !== undefined)
    .map(([key, item]) => [key, toYaml(item)] as const);
  return new Map(entries.filter(([key, item]) => {
    const size = item instanceof Map ? item.size : Array.isArray(item) ? item.length : 1;
    return size > 0 || KEPT_IF_EMPTY.includes(key);
  }));
}

/** Writes a template. Fields keep their order, and empty mappings and lists are left out. */
export function writeTemplate(documents: readonly TemplateDocument[]): string {
  return joinDocuments(documents.map((document) => writeYaml(toYaml(document), PATCH_LAYOUT)));
}
