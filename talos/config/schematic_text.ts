// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and edits the YAML of a schematic. Unknown fields are preserved. @module */

import { codeOf } from "../../base/errors.ts";
import { writeYaml, type YamlValue } from "../../lang/yaml/write.ts";
import { parseSimpleYaml } from "./yaml_read.ts";

/** A YAML mapping. */
export type Tree = Readonly<Record<string, unknown>>;

/** The value as a mapping, or an empty one. */
export function treeOf(value: unknown): Tree {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? value as Tree : {};
}

/** The fields of a schematic that the server uses. */
export interface SchematicParts {
  readonly extensions: readonly string[];
  readonly args: readonly string[];
  /** The name of the overlay; empty for none. */
  readonly overlay: string;
}

/** Invalid YAML is treated as the default schematic. */
function readTree(text: string): Tree {
  try {
    return text.trim() === "" ? {} : treeOf(parseSimpleYaml(text));
  } catch (error) {
    if (codeOf(error) === "invalidArgument") return {};
    throw error;
  }
}

/** Reads a schematic. */
export function schematicParts(text: string): SchematicParts {
  const { customization, overlay } = readTree(text);
  const { extraKernelArgs, systemExtensions } = treeOf(customization);
  const texts = (value: unknown) => Array.isArray(value) ? value.map(String) : [];
  return {
    extensions: texts(treeOf(systemExtensions).officialExtensions),
    args: texts(extraKernelArgs),
    overlay: String(treeOf(overlay).name ?? ""),
  };
}

/** The machine configuration that a schematic embeds; empty for none. */
export function embeddedConfigOf(text: string): string {
  return String(treeOf(readTree(text).customization).embeddedMachineConfiguration ?? "");
}

/** Replaces the kernel arguments and, if given, the extensions. Removes the owner field. */
export function changeSchematic(
  text: string,
  args: readonly string[],
  extensions?: readonly string[],
): string {
  const { owner: _, ...schematic } = readTree(text);
  const customization = {
    ...treeOf(schematic.customization),
    extraKernelArgs: args,
    ...(extensions === undefined ? {} : { systemExtensions: { officialExtensions: extensions } }),
  };
  return writeYaml({ ...schematic, customization } as YamlValue);
}

/** The content of a schematic in a comparable form: without its owner and without empty fields. */
export function schematicContent(text: string): unknown {
  const { owner: _, ...schematic } = readTree(text);
  return withoutEmpty(schematic);
}

function withoutEmpty(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value ?? undefined;
  const entries = Object.entries(value).map(([key, inner]) => [key, withoutEmpty(inner)])
    .filter(([, inner]) => inner !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
