// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the labels that a machine reports, such as those in its image. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { isSystemLabel } from "../../../resources/link/token_labels.ts";

/** The Talos META key under which clients store machine labels. */
const META_LABELS = 12;

/** Limits on untrusted input: the number of labels, and the length of a label with its value. */
const MAX_LABELS = 100;
const MAX_LENGTH = 512;

function field(tree: unknown, name: string): unknown {
  return typeof tree === "object" && tree !== null ? Reflect.get(tree, name) : undefined;
}

/** Drops system labels and oversized labels from those that a machine reports. */
export function safeLabels(labels: object): Record<string, string> {
  return Object.fromEntries(
    Object.entries(labels).filter(([, value]) => value === null || typeof value !== "object")
      .map(([name, value]) => [name, String(value ?? "")] as const)
      .filter(([name, value]) =>
        name !== "" && !isSystemLabel(name) && name.length + value.length <= MAX_LENGTH
      )
      .slice(0, MAX_LABELS),
  );
}

/** Reads the labels from the machine's schematic. An unparsable schematic has no labels. */
export function imageLabelsOf(schematic: string): Record<string, string> {
  if (!schematic.includes("machineLabels")) return {};
  try {
    const meta = field(field(parseSimpleYaml(schematic), "customization"), "meta");
    const entry = Array.isArray(meta) &&
      meta.find((each) =>
        [META_LABELS, BigInt(META_LABELS)].some((key) => key === field(each, "key"))
      );
    const text = field(entry, "value");
    const labels = typeof text === "string" && field(parseSimpleYaml(text), "machineLabels");
    if (typeof labels !== "object" || labels === null || Array.isArray(labels)) return {};
    return safeLabels(labels);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return {};
  }
}
