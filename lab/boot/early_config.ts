// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the configuration of a machine that has none on its disk. @module */

import { zstdDecompressSync } from "node:zlib";
import { CodedError } from "../../lib/base/errors.ts";
import { valueAt } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { validateConfig } from "../../talos/config/validate/validate.ts";
import { parseSimpleYaml } from "../../talos/config/yaml_read.ts";
import type { Boot } from "./boot.ts";
import { downloadText } from "./network_boot.ts";
import { refusalOfNewer } from "../newer_settings.ts";

/**
 * Reads the embedded configuration, `talos.config.early`, the user data, `talos.config` and
 * `talos.config.inline`. As in Talos, a later source replaces an earlier one.
 *
 * @throws CodedError if a source cannot be read, or has a document that this version does not know.
 */
export async function readEarlyConfig(boot: Boot): Promise<string | undefined> {
  const { core, version, kernelArgs, signal } = boot;
  const argument = (name: string): string | undefined =>
    kernelArgs.split(" ").find((arg) => arg.startsWith(`${name}=`))?.slice(name.length + 1);
  const schematic = core.disk.installation?.schematicText ?? core.mediaSchematicText;
  const embedded = talosMinor(version) >= 12 && schematic.includes("embeddedMachineConfiguration")
    ? valueAt(parseSimpleYaml(schematic), "customization", "embeddedMachineConfiguration")
    : undefined;
  const url = argument("talos.config") ?? "none";
  // Talos joins the values of a repeated argument, and ignores an argument that it does not know.
  const packed = (name: string, firstMinor: number): string[] => {
    const text = kernelArgs.split(" ").filter((arg) => arg.startsWith(`${name}=`))
      .map((arg) => arg.slice(name.length + 1)).join("");
    if (text === "" || talosMinor(version) < firstMinor) return [];
    return [zstdDecompressSync(Uint8Array.fromBase64(text)).toString()];
  };
  const texts = [
    ...typeof embedded === "string" ? [embedded] : [],
    ...packed("talos.config.early", 11),
    ...core.userData === undefined ? [] : [core.userData],
    ...url === "none" ? [] : [await downloadText(url, signal)],
    ...packed("talos.config.inline", 8),
  ];
  for (const text of texts) {
    const error = validateConfig(text, { talosVersion: version, mode: "metal" })
      .find(({ severity }) => severity === "error") ?? refusalOfNewer(text);
    if (error) throw new CodedError("invalidArgument", `failed to load config: ${error.message}`);
  }
  return texts.at(-1);
}
