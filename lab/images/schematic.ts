// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses schematics as the Image Factory does: unknown fields are rejected, and equal schematics
 * get the same ID.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { parseSimpleYaml } from "../../talos/config/yaml_read.ts";
import { writeYaml, type YamlValue } from "../../lib/lang/yaml/write.ts";
import { isTree, type Tree } from "../machine_config.ts";

/** A parsed schematic. */
export interface Schematic {
  readonly id: string;
  /** The canonical text. The ID is its SHA-256 hash. */
  readonly text: string;
  /** The extra kernel arguments that are built into the image. */
  readonly kernelArgs: readonly string[];
  /** Names of system extensions. */
  readonly extensions: readonly string[];
}

/** The schema of a field: an unchecked value, or a mapping with nested fields. */
type Shape = "value" | readonly (readonly [string, Shape])[];

/** All fields, in the order of the canonical text. */
const SHAPE: Shape = [
  ["owner", "value"],
  ["overlay", [["image", "value"], ["name", "value"], ["options", "value"]]],
  ["customization", [
    ["embeddedMachineConfiguration", "value"],
    ["extraKernelArgs", "value"],
    ["meta", "value"],
    ["systemExtensions", [["officialExtensions", "value"]]],
    ["bootloader", "value"],
    ["secureboot", [["enrollKeys", "value"], ["includeWellKnownCertificates", "value"]]],
    ["diskImage", [["sectorSize", "value"]]],
  ]],
];

/**
 * Parses a schematic.
 *
 * @throws CodedError `invalidArgument` with the Image Factory's error message.
 */
export function readSchematic(text: string): Schematic {
  const value = text.trim() === "" ? {} : parseSimpleYaml(text);
  if (!isTree(value)) throw new CodedError("invalidArgument", "invalid schematic: want a mapping");
  const { customization = {}, ...rest } = ordered(value, SHAPE, "") as Tree;
  const canonical = writeYaml({ ...rest, customization } as YamlValue);
  const fields = isTree(customization) ? customization : {};
  const extensions = isTree(fields.systemExtensions)
    ? fields.systemExtensions.officialExtensions
    : undefined;
  return {
    id: createHash("sha256").update(canonical).digest("hex"),
    text: canonical,
    kernelArgs: texts(fields.extraKernelArgs, "extraKernelArgs"),
    extensions: texts(extensions, "officialExtensions"),
  };
}

/** Sorts a value's fields into schema order and drops the empty ones. */
function ordered(value: unknown, shape: Shape, path: string): unknown {
  if (shape === "value" || value === null) return value;
  if (!isTree(value)) {
    throw new CodedError("invalidArgument", `invalid schematic: ${path} must be a mapping`);
  }
  const known = new Set(shape.map(([name]) => name));
  const unknown = Object.keys(value).find((name) => !known.has(name));
  if (unknown !== undefined) {
    throw new CodedError("invalidArgument", `invalid schematic: field ${unknown} not found`);
  }
  return Object.fromEntries(
    shape.map(([name, inner]) => [name, ordered(value[name] ?? null, inner, name)] as const)
      .filter(([, item]) => !isEmpty(item)),
  );
}

function isEmpty(value: unknown): boolean {
  return value === null || value === "" || Array.isArray(value) && value.length === 0 ||
    isTree(value) && Object.keys(value).length === 0;
}

function texts(value: unknown, name: string): readonly string[] {
  if (value === undefined) return [];
  if (Array.isArray(value) && value.every((item) => typeof item === "string")) return value;
  throw new CodedError("invalidArgument", `invalid schematic: ${name} must be a list of texts`);
}
