// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Puts the join CA into kernel arguments and schematics.
 *
 * Talos merges none of its sources of a partial configuration. It reads the embedded one,
 * `talos.config.early`, the platform's and `talos.config.inline`, and the last one that exists wins.
 * So the CA is added to a source that exists, rather than replacing it.
 *
 * @module
 */

import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { isInlineConfig } from "../../../resources/talos/kernel_arguments.ts";
import { joinCaIn, withJoinCa } from "../../../talos/config/join_ca.ts";
import {
  changeEmbeddedConfig,
  changeSchematic,
  embeddedConfigOf,
  schematicParts,
} from "../../../talos/config/schematic_text.ts";

/** The start of the argument whose configuration wins over all others. */
export const INLINE = "talos.config.inline=";

/** The start of the argument whose configuration only wins over the embedded one. */
export const EARLY = "talos.config.early=";

const MAX_INLINE_BYTES = 1 << 20;

/** The configuration in `talos.config.inline` or `talos.config.early`; empty if Talos cannot read it. */
export function inlineConfigOf(arg: string): string {
  try {
    const packed = Uint8Array.fromBase64(arg.slice(arg.indexOf("=") + 1));
    return zstdDecompressSync(packed, { maxOutputLength: MAX_INLINE_BYTES }).toString();
  } catch {
    return "";
  }
}

/** The argument with a partial configuration. */
export function inlineArgument(config: string, prefix = INLINE): string {
  return prefix + zstdCompressSync(config).toString("base64");
}

/** Whether an argument gives Talos a configuration that replaces the embedded one. */
export function namesConfig(arg: string): boolean {
  return /(?:^|\s)talos\.config(?:\.inline=|\.early=|=(?!none))/.test(arg);
}

/** The join CA that an argument carries; empty for any other argument. */
export function joinCaOfArgument(arg: string): string {
  return isInlineConfig(arg) ? joinCaIn(inlineConfigOf(arg)) : "";
}

/**
 * Adds the CA to the inline configuration of a command line. An empty `ca` changes nothing. The
 * operator's own `talos.config` is not replaced, so the configuration at that URL needs the CA itself.
 */
export function argumentsWithJoinCa(given: readonly string[], ca: string): string[] {
  if (ca === "") return [...given];
  const args = given.flatMap((arg) => /talos\.config\./.test(arg) ? arg.split(/\s+/) : arg);
  const prefix = args.some((arg) => arg.startsWith(INLINE)) || !args.some(namesConfig)
    ? INLINE
    : EARLY;
  // Talos joins the values of a repeated argument.
  const present = inlineConfigOf(
    prefix + args.flatMap((arg) => arg.startsWith(prefix) ? arg.slice(prefix.length) : []).join(""),
  );
  if (joinCaIn(present) === ca) return [...given];
  return [
    ...args.filter((arg) => !arg.startsWith(prefix)),
    inlineArgument(withJoinCa(present, ca), prefix),
  ];
}

/** Adds the CA to a schematic. One that has it keeps its text, and an empty `ca` changes nothing. */
export function schematicWithJoinCa(text: string, ca: string): string {
  if (ca === "") return text;
  const [{ args }, embedded] = [schematicParts(text), embeddedConfigOf(text)];
  if (embedded !== "" && !args.some(namesConfig)) {
    return joinCaIn(embedded) === ca ? text : changeEmbeddedConfig(text, withJoinCa(embedded, ca));
  }
  const wanted = argumentsWithJoinCa(args, ca);
  return wanted.join(" ") === args.join(" ") ? text : changeSchematic(text, wanted);
}
