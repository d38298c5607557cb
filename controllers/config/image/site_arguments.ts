// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the site settings as kernel arguments and as a partial configuration. @module */

import { contractOf } from "../../../talos/config/contract.ts";
import { withServerDocuments } from "../../../talos/config/partial_config.ts";
import {
  proxyVariables,
  siteDocuments,
  type SiteSettings,
  withoutPassword,
} from "../../../talos/config/site.ts";
import {
  argumentName,
  isInlineConfig,
  isProxyArgument,
  MAX_COMMAND_LINE,
} from "../../../resources/talos/kernel_arguments.ts";
import { embeddedConfigOf, schematicParts } from "../../../talos/config/schematic_text.ts";
import { argumentsWithJoinCa, INLINE, inlineArgument } from "./join_ca_arguments.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";

/**
 * Adds the documents that a Talos minor version knows to a partial configuration.
 *
 * @param minor Negative if it is unknown.
 */
export function withSiteDocuments(
  config: string,
  site: SiteSettings | undefined,
  minor: number,
): string {
  if (site === undefined) return config;
  const contract = contractOf(1, minor < 0 ? FIRST_MINOR_WITH.inlineConfig : minor);
  return withServerDocuments(config, siteDocuments(site, contract));
}

/** The kernel arguments that select the site's proxy. */
export function proxyArguments(site: SiteSettings | undefined): string[] {
  return Object.entries(site?.proxy ? proxyVariables(site.proxy) : {})
    .map(([name, value]) => `talos.environment=${name}=${value}`);
}

/**
 * An installed image keeps its kernel arguments when the site settings change. So the proxy is
 * among them only if machines cannot join without it.
 */
export function withJoinProxy(args: readonly string[], site: SiteSettings | undefined): string[] {
  return [...args, ...site?.proxy?.forServer ? proxyArguments(site) : []];
}

/** Adds the join CA as an argument, with the site's documents if they fit on the command line. */
export function withInline(args: string[], site: SiteSettings | undefined, ca = ""): string[] {
  const config = withSiteDocuments("", site, FIRST_MINOR_WITH.inlineConfig);
  const needed = argumentsWithJoinCa(args, ca);
  if (config === "" || args.some((arg) => arg.includes(INLINE))) return needed;
  const all = argumentsWithJoinCa([...args, inlineArgument(config)], ca);
  return all.join(" ").length <= MAX_COMMAND_LINE ? all : needed;
}

/**
 * The site settings that a machine got on its command line, for its installed image. They are made
 * from the settings: anyone who knows a schematic's ID can read it, and a command line has secrets.
 */
export function siteArgumentsOf(
  cmdline: readonly string[],
  settings: SiteSettings | undefined,
  joinArgs: readonly string[] = [],
): string[] {
  const site = settings && withoutPassword(settings);
  const hasConfig = cmdline.some((arg) => isInlineConfig(arg) || /^talos\.config=http/.test(arg));
  const args = cmdline.some(isProxyArgument) ? withJoinProxy([], site) : [];
  const all = hasConfig ? withInline(args, site) : args;
  // The join CA is added later, and must still fit.
  const isTooLong = joinArgs.some(isInlineConfig) &&
    [...joinArgs, ...all].join(" ").length > MAX_COMMAND_LINE;
  return isTooLong ? args : all;
}

/** The site arguments that a schematic lacks. An inline configuration would replace its own. */
export function missingFrom(schematic: string, siteArgs: readonly string[]): string[] {
  const names = schematicParts(schematic).args.map(argumentName);
  return siteArgs.filter((arg) =>
    !names.includes(argumentName(arg)) && !(isInlineConfig(arg) && embeddedConfigOf(schematic))
  );
}
