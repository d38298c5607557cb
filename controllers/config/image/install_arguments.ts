// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads `machine.install.extraKernelArgs`, and puts the join CA there. @module */

import { isInlineConfig } from "../../../resources/talos/kernel_arguments.ts";
import { splitArguments } from "../../../resources/talos/upgrade_rules.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { draftOf, put, read, take } from "../../../talos/config/convert/draft.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { treeOf } from "../../../talos/config/schematic_text.ts";
import { secretsHeaderOf } from "../../../talos/config/secret_values.ts";
import { documentsOf } from "../config_text.ts";
import { argumentsWithJoinCa, joinCaOfArgument, namesConfig } from "./join_ca_arguments.ts";

const PATH = "machine.install.extraKernelArgs";

/** The `machine.install.extraKernelArgs` of a configuration. */
export function installArgsOf(config: string): string[] {
  if (!config.includes("extraKernelArgs")) return [];
  const main = documentsOf(config)?.find(({ kind }) => kind === MAIN_KIND)?.value;
  const { extraKernelArgs } = treeOf(treeOf(treeOf(main).machine).install);
  return Array.isArray(extraKernelArgs) ? splitArguments(extraKernelArgs.map(String)) : [];
}

/** The inline configurations among them, if one has a join CA. */
export function joinCaArgumentsIn(config: string): string[] {
  const packed = installArgsOf(config).filter(isInlineConfig);
  return packed.some((arg) => joinCaOfArgument(arg) !== "") ? packed : [];
}

/** Adds the arguments with the CA. A configuration that a patch names there only gets the CA. */
export function addJoinCaArguments(own: readonly string[], withCa: readonly string[]): string[] {
  if (!own.some(namesConfig)) return [...own, ...withCa];
  return argumentsWithJoinCa(own, withCa.map(joinCaOfArgument).find(Boolean) ?? "");
}

/** Keeps the text of a configuration that has the CA already, or selects the UKI's command line. */
export function withJoinCaArguments(config: string, withCa: readonly string[]): string {
  if (withCa.length === 0 || /^\s+grubUseUKICmdline: true\b/m.test(config)) return config;
  const draft = draftOf(loadConfig(config));
  if (read(draft, "machine.install") === undefined) return config;
  const own = installArgsOf(config);
  const args = addJoinCaArguments(own, withCa);
  if (args.join(" ") === own.join(" ")) return config;
  take(draft, PATH);
  put(draft, MAIN_KIND, PATH, args);
  return secretsHeaderOf(config) + encodeConfig([...draft.values()]);
}
