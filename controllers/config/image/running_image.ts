// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the image that a machine runs, from its cached resources. @module */

import { derived, first, many, quiet } from "../../../lib/cosi/inputs.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { LABEL_ARCH, LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import {
  TalosExtensionStatus,
  TalosKernelCmdline,
  TalosSecurityState,
} from "../../../resources/talos_cache/runtime.ts";
import { splitArguments } from "../../../resources/talos/upgrade_rules.ts";
import { GENERATED_EXTENSIONS } from "../../../talos/config/schematic_text.ts";
import { PRESENT_STATUS } from "../../machines/inventory/present_status.ts";
import { systemDiskOf } from "../install/installation_plan.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";

/** The image that a machine runs, from its disk or from boot media. */
export interface RunningImage {
  /** Without a leading `v`. */
  readonly talos: string;
  readonly isInstalled: boolean;
  readonly isInMaintenance?: boolean;
  readonly platform: string;
  readonly arch: string;
  /** The ID of its schematic; empty if it is not from an image factory. */
  readonly schematic: string;
  /** The text of its schematic; empty if the machine does not report it. */
  readonly text: string;
  /** The host of the factory that built it; empty if the image does not name it. */
  readonly factory: string;
  /** The names in the manifests of its extensions. */
  readonly extensions: readonly string[];
  /** The kernel command line, with its secrets. Empty if Talos does not report it. */
  readonly cmdline: readonly string[];
  readonly isSigned: boolean;
  readonly bootsUki: boolean;
}

/**
 * Whether the machine runs a Secure Boot image. The firmware may not enforce that, and a TPM key
 * still needs the image's PCR signing key.
 */
export const RUNS_SIGNED_IMAGE = derived(
  { security: first(many(TalosSecurityState, LABEL_CACHED_MACHINE)) },
  ({ security }) => Boolean(security?.spec.secureBoot || security?.spec.pcrSigningKeyFingerprint),
);

/** The image of the machine with the primary's ID. Absent until the machine has reported it. */
export const RUNNING_IMAGE = derived({
  status: PRESENT_STATUS,
  layers: quiet(many(TalosExtensionStatus, LABEL_CACHED_MACHINE)),
  cmdline: quiet(first(many(TalosKernelCmdline, LABEL_CACHED_MACHINE))),
  isSigned: quiet(RUNS_SIGNED_IMAGE),
}, ({ status, layers, cmdline, isSigned }): RunningImage | undefined => {
  if (status?.spec.schematic === undefined) return undefined;
  const { schematic, talosVersion, platformMetadata, securityState } = status.spec;
  const layer = layers.find(({ spec }) => spec.metadata?.name === "schematic")?.spec.metadata;
  return {
    talos: talosVersion.replace(/^v/, ""),
    isInstalled: Boolean(systemDiskOf(status)),
    isInMaintenance: status.spec.maintenance,
    platform: platformMetadata?.platform ?? "",
    arch: status.metadata.labels[LABEL_ARCH] ?? "",
    schematic: schematic.fullId,
    text: layer?.extraInfo ?? "",
    // The author is "Image Factory (URL)".
    factory: URL.parse(/ \((\S+)\)$/.exec(layer?.author ?? "")?.[1] ?? "")?.host ?? "",
    extensions: schematic.extensions.filter((name) => !GENERATED_EXTENSIONS.includes(name)),
    cmdline: splitArguments([cmdline?.spec.cmdline ?? status.spec.kernelCmdline]),
    isSigned: isSigned || securityState?.secureBoot === true,
    // Talos 1.9 boots a UKI only with Secure Boot, and does not report it.
    bootsUki: isSigned || Boolean(securityState?.bootedWithUki || securityState?.secureBoot),
  };
});

/**
 * Whether an upgrade gives the machine the command line of its new image. GRUB otherwise gets one
 * that the installer builds from the configuration and from a few of the running arguments.
 *
 * @param config Empty for a machine that has none yet.
 */
export function takesImageArguments(
  bootsUki: boolean,
  config: string,
  contract: { readonly spec: { readonly version: string } } | undefined,
): boolean {
  const setting = /^\s+grubUseUKICmdline: (true|false)\b/m.exec(config)?.[1];
  if (bootsUki || setting !== undefined) return bootsUki || setting === "true";
  return !/^\s+install:/m.test(config) && talosMinor(contract?.spec.version ?? "") >= 12;
}

/** The same for an upgrade in maintenance mode. An installer before Talos 1.12 cannot do that for GRUB. */
export function takesArgumentsUnconfigured({ bootsUki }: RunningImage, version: string): boolean {
  const minor = talosMinor(version);
  return bootsUki || minor < 0 || minor >= FIRST_MINOR_WITH.grubUkiCmdline;
}
