// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and edits the YAML of a schematic. Unknown fields are preserved. @module */

import { isDeepStrictEqual } from "node:util";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { writeYaml, type YamlValue } from "../../lib/lang/yaml/write.ts";
import { parseSimpleYaml } from "./yaml_read.ts";

/** What the imager, the factory and a bare-metal provider add to an image by themselves. */
export const GENERATED_EXTENSIONS = ["modules.dep", "embedded-config", "metal-agent"];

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

/** The overlay of a schematic, if it has one. */
export function overlayOf(text: string): Tree | undefined {
  const overlay = treeOf(readTree(text).overlay);
  return overlay.name ? overlay : undefined;
}

const MAX_OVERLAY_LENGTH = 16 << 10;

/**
 * Reads the overlay that a user has written.
 *
 * @throws CodedError `invalidArgument`
 */
export function parseOverlay(text: string): Tree {
  const refusal = (rule: string) => new CodedError("invalidArgument", rule);
  if (text.length > MAX_OVERLAY_LENGTH) throw refusal("must be at most 16 KiB");
  const value = parseSimpleYaml(text);
  const { name, image, options, ...others } = treeOf(value);
  if (value !== treeOf(value) || Object.keys(others).length > 0) {
    throw refusal("must be a YAML mapping with only the keys name, image and options");
  }
  const isNamed = [name, image].every((each) => typeof each === "string" && each !== "");
  if (!isNamed && (name !== undefined || image !== undefined)) {
    throw refusal(
      "must have both a name and an image, such as rpi_generic and siderolabs/sbc-raspberrypi, or neither",
    );
  }
  if (options !== undefined && options !== treeOf(options)) {
    throw refusal("must have a mapping as its options");
  }
  return treeOf(value);
}

/** Replaces fields of the overlay. A schematic that has these values keeps its text. */
export function changeOverlay(text: string, fields: Tree | undefined): string {
  if (fields === undefined) return text;
  const { owner: _, ...schematic } = readTree(text);
  const overlay = { ...treeOf(schematic.overlay), ...fields };
  const changed = writeYaml({ ...schematic, overlay } as YamlValue);
  return isDeepStrictEqual(schematicContent(changed), schematicContent(text)) ? text : changed;
}

/** The machine configuration that a schematic embeds; empty for none. */
export function embeddedConfigOf(text: string): string {
  return String(treeOf(readTree(text).customization).embeddedMachineConfiguration ?? "");
}

/** Replaces the embedded configuration; an empty one is left out. Removes the owner field. */
export function changeEmbeddedConfig(text: string, embeddedMachineConfiguration: string): string {
  const { owner: _, ...schematic } = readTree(text);
  const customization: Record<string, unknown> = {
    ...treeOf(schematic.customization),
    embeddedMachineConfiguration,
  };
  if (embeddedMachineConfiguration === "") delete customization.embeddedMachineConfiguration;
  return writeYaml({ ...schematic, customization } as YamlValue);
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
