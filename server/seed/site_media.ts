// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Puts the current site settings and the join CA into boot media and join configurations.
 *
 * Talos does not start with a document that it does not know. So media for an unknown version get
 * only the CA bundle, and the machine gets the other settings after it has joined.
 *
 * @module
 */

import type { Logger } from "../../lib/base/log.ts";
import {
  withInline,
  withJoinProxy,
  withSiteDocuments,
} from "../../controllers/config/image/site_arguments.ts";
import { ConnectionParam, SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { talosInside } from "../../lib/lang/distribution.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { talosOf } from "../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { Site, SITE_ID, SiteRevision } from "../../resources/site/site.ts";
import type { JoinConfig } from "../../talos/config/join_config.ts";
import { type SiteSettings, withoutPassword } from "../../talos/config/site.ts";
import {
  argumentsWithJoinCa,
  INLINE,
  inlineConfigOf,
  namesConfig,
} from "../../controllers/config/image/join_ca_arguments.ts";
import { joinCaIn, withJoinCa } from "../../talos/config/join_ca.ts";
import { FIRST_MINOR_WITH } from "../../resources/talos/minors.ts";

/** The current settings without secrets; `undefined` if the server never had any. */
export function publicSite(state: StateView): SiteSettings | undefined {
  const revision = peekResource(state, Site, SITE_ID)?.spec.revision ?? "";
  const settings = peekResource(state, SiteRevision, revision)?.spec;
  return settings && withoutPassword(settings);
}

/** The CA that machines need in order to join; empty unless the built-in join CA is in use. */
export function joinCaOf(state: StateView): string {
  return listResources(state, SiderolinkAPIConfig)[0]?.spec.joinCa ?? "";
}

/** The minor version of the Talos inside a release; negative if it is unknown. */
export function talosMinorOf(state: StateView, version: string): number {
  const offered = peekResource(state, OfferedTalosVersion, version.replace(/^v/, ""));
  return talosMinor(offered ? talosOf(offered) : talosInside(version) ?? "");
}

/** Whether the site has a CA bundle that is too large to be added to these kernel arguments. */
export function omitsCaBundle(
  args: readonly string[],
  site: SiteSettings | undefined,
  ca = "",
): boolean {
  const inline = withInline(withJoinProxy(args, site), site, ca).find((arg) =>
    arg.startsWith(INLINE)
  );
  return Boolean(site?.caBundle) && withJoinCa(inlineConfigOf(inline ?? ""), "") === "";
}

/** Tells the operator if the kernel arguments that the server hands out lack the CA bundle. */
export function warnOfOmittedCa(state: StateView, log: Logger): void {
  const args = listResources(state, ConnectionParam).flatMap(({ spec }) => spec.args.split(" "))
    .filter((arg) => !arg.startsWith(INLINE));
  if (!omitsCaBundle(args, publicSite(state), joinCaOf(state))) return;
  const reason = "site.caBundle is too large for the kernel command line: kernel arguments " +
    "and boot media before Talos 1.12 do not include it";
  log.warn("configuration notice", { reason });
}

/** Adds the site settings to both forms of a join configuration, and its CA to the arguments. */
export function joinConfigWithSite(join: JoinConfig, site: SiteSettings | undefined): JoinConfig {
  return {
    kernelArgs: withInline(withJoinProxy(join.kernelArgs, site), site, joinCaIn(join.config)),
    config: withSiteDocuments(join.config, site, FIRST_MINOR_WITH.inlineConfig),
  };
}

/**
 * The fields of a schematic's `customization` with the site settings and the join CA added.
 *
 * @param minor The Talos minor version of the image; negative if it is unknown.
 */
export function customizationWithSite(
  { args, embedded, ca = "" }: {
    readonly args: readonly string[];
    readonly embedded: string;
    readonly ca?: string;
  },
  site: SiteSettings | undefined,
  minor: number,
): { readonly embeddedMachineConfiguration?: string; readonly extraKernelArgs: string[] } {
  // An inline configuration would replace an embedded one.
  const isEmbedded = minor >= FIRST_MINOR_WITH.embeddedConfig || embedded !== "";
  const config = isEmbedded
    ? withSiteDocuments(embedded, site, Math.max(minor, FIRST_MINOR_WITH.embeddedConfig))
    : "";
  const all = withJoinProxy(args, site);
  if (!isEmbedded) return { extraKernelArgs: withInline(all, site, ca) };
  const trusting = ca === "" ? config : withJoinCa(config, ca);
  return {
    ...trusting !== "" && { embeddedMachineConfiguration: trusting },
    extraKernelArgs: all.some(namesConfig) ? argumentsWithJoinCa(all, ca) : all,
  };
}
