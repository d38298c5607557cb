// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the schematics of a new bundle. They name the server, so that a machine rejoins after a
 * reset, and never contain a join token, because anyone can pull the bundle's installers.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import {
  rejoinSchematic,
  withoutJoinToken,
} from "../../../controllers/config/image/rejoin_schematic.ts";
import { findExtensions } from "../../../resources/talos/renamed_extensions.ts";
import { changeSchematic, schematicParts } from "../../../talos/config/schematic_text.ts";
import type { BundledSchematic } from "../../../adapters/registry/description.ts";
import { makeJoinConfig } from "../../../talos/config/join_config.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import type { FactoryLists, ImageFactory } from "../../api/schematics.ts";
import { EVENTS_PORT, LOGS_PORT } from "../../config/tunnel_ports.ts";

/** The variants of the operating system that a bundle contains. */
export interface SchematicChoice {
  /** The server's `machineApiAdvertisedUrl`. May be empty if the schematics name the server. */
  readonly joinUrl: string;
  /** The texts or IDs of schematics. The first is the base of the extension sets. */
  readonly schematics: readonly string[];
  /** Added to the base schematic. */
  readonly kernelArgs: readonly string[];
  /** Each set gives one more schematic. */
  readonly extensionSets: readonly (readonly string[])[];
}

type Factory = Pick<ImageFactory, "upload" | "read"> & Pick<FactoryLists, "names">;

/** Uploads the schematics for a version to the factory. The default schematic is first. */
export async function uploadSchematics(
  factory: Factory,
  choice: SchematicChoice,
  version: string,
  signal: AbortSignal,
): Promise<BundledSchematic[]> {
  const given = [];
  for (const each of choice.schematics) {
    given.push(/^[0-9a-f]{64}$/.test(each) ? await factory.read(each, signal) : each);
  }
  const [first = "", ...others] = given;
  const { args } = schematicParts(first);
  const base = namingServer(
    choice.kernelArgs.length === 0
      ? first
      : changeSchematic(checked(first), [...args, ...choice.kernelArgs]),
    choice.joinUrl,
  );
  const texts = [base, ...others.map((text) => namingServer(text, choice.joinUrl))];
  for (const set of choice.extensionSets) {
    const offered = await factory.names("extensions", version, signal);
    const names = new Set(set.map((name) => resolveExtension(name, offered, version)));
    texts.push(changeSchematic(base, schematicParts(base).args, [...names].sort()));
  }
  const schematics = new Map<string, BundledSchematic>();
  for (const text of texts) {
    const id = await factory.upload(new TextEncoder().encode(text), signal);
    schematics.set(id, { id, text, extensions: [...schematicParts(text).extensions] });
  }
  return [...schematics.values()];
}

/** Throws for invalid YAML, which the functions that edit schematics would treat as empty. */
function checked(text: string): string {
  const value = text.trim() === "" ? {} : parseSimpleYaml(text);
  if (typeof value === "object" && !Array.isArray(value)) return text;
  throw new CodedError("invalidArgument", "A schematic must be a YAML mapping");
}

function namingServer(text: string, joinUrl: string): string {
  const ports = { eventSinkPort: EVENTS_PORT, logServerPort: LOGS_PORT };
  const clean = withoutJoinToken(checked(text));
  if (joinUrl !== "") {
    const { kernelArgs } = makeJoinConfig({ apiUrl: withoutJoinToken(joinUrl), ...ports });
    return rejoinSchematic(clean, kernelArgs) ?? clean;
  }
  if (schematicParts(clean).args.some((arg) => arg.startsWith("siderolink.api="))) return clean;
  throw new CodedError(
    "invalidArgument",
    "The installer must name the server, or machines cannot rejoin after a reset: pass the " +
      "server's machineApiAdvertisedUrl with --join-url",
  );
}

function resolveExtension(name: string, offered: readonly string[], version: string): string {
  const matches = findExtensions(name, offered);
  const [match, ...others] = matches;
  if (match !== undefined && others.length === 0) return match;
  throw new CodedError(
    "invalidArgument",
    match === undefined
      ? `The image factory has no extension "${name}" for ${version}`
      : `Extension "${name}" is ambiguous: it matches ${matches.join(" or ")}`,
  );
}
