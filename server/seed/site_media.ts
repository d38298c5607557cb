// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Puts the current site settings into boot media and join configurations.
 *
 * Talos does not start with a document that it does not know. So media for an unknown version get
 * only the CA bundle, and the machine gets the other settings after it has joined.
 *
 * @module
 */

import type { Logger } from "../../lib/base/log.ts";
import {
  FIRST_INLINE,
  INLINE,
  withInline,
  withJoinProxy,
  withSiteDocuments,
} from "../../controllers/config/image/site_arguments.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { talosInside } from "../../lib/lang/distribution.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { talosOf } from "../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { Site, SITE_ID, SiteRevision } from "../../resources/site/site.ts";
import type { JoinConfig } from "../../talos/config/join_config.ts";
import { type SiteSettings, withoutPassword } from "../../talos/config/site.ts";

/** The first Talos minor version that reads an embedded configuration. */
const FIRST_EMBEDDED = 12;

/** The current settings without secrets; `undefined` if the server never had any. */
export function publicSite(state: StateView): SiteSettings | undefined {
  const revision = peekResource(state, Site, SITE_ID)?.spec.revision ?? "";
  const settings = peekResource(state, SiteRevision, revision)?.spec;
  return settings && withoutPassword(settings);
}

/** The minor version of the Talos inside a release; negative if it is unknown. */
export function talosMinorOf(state: StateView, version: string): number {
  const offered = peekResource(state, OfferedTalosVersion, version.replace(/^v/, ""));
  return talosMinor(offered ? talosOf(offered) : talosInside(version) ?? "");
}

/** Whether the site has a CA bundle that is too large to be added to these kernel arguments. */
export function omitsCaBundle(args: readonly string[], site: SiteSettings | undefined): boolean {
  return Boolean(site?.caBundle) &&
    !withInline(withJoinProxy(args, site), site).some((arg) => arg.startsWith(INLINE));
}

/** Tells the operator if the kernel arguments that the server hands out lack the CA bundle. */
export function warnOfOmittedCa(state: StateView, log: Logger): void {
  const args = listResources(state, ConnectionParam).map(({ spec }) => spec.args);
  if (!omitsCaBundle(args, publicSite(state))) return;
  const reason = "site.caBundle is too large for the kernel command line: kernel arguments " +
    "and boot media before Talos 1.12 do not include it";
  log.warn("configuration notice", { reason });
}

/** Adds the site settings to both forms of a join configuration. */
export function joinConfigWithSite(join: JoinConfig, site: SiteSettings | undefined): JoinConfig {
  return {
    kernelArgs: withInline(withJoinProxy(join.kernelArgs, site), site),
    config: withSiteDocuments(join.config, site, FIRST_INLINE),
  };
}

/**
 * The fields of a schematic's `customization` with the site settings added.
 *
 * @param minor The Talos minor version of the image; negative if it is unknown.
 */
export function customizationWithSite(
  { args, embedded }: { readonly args: readonly string[]; readonly embedded: string },
  site: SiteSettings | undefined,
  minor: number,
): { readonly embeddedMachineConfiguration?: string; readonly extraKernelArgs: string[] } {
  // An inline configuration would replace an embedded one.
  const isEmbedded = minor >= FIRST_EMBEDDED || embedded !== "";
  const config = isEmbedded
    ? withSiteDocuments(embedded, site, Math.max(minor, FIRST_EMBEDDED))
    : "";
  const all = withJoinProxy(args, site);
  return {
    ...config !== "" && { embeddedMachineConfiguration: config },
    extraKernelArgs: isEmbedded ? all : withInline(all, site),
  };
}
