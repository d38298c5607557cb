// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the reference of the Talos installer image for a machine. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { InstallerFields, InstallerTemplate } from "../../../lib/lang/distribution.ts";
import { installerTemplateOf } from "../../../lib/lang/template/installer.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import type { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import type { Settings } from "../../../resources/cluster/settings.ts";
import type { MachineConfigGenOption } from "../../../resources/config/machine_config.ts";
import { type Contract, parseContract, since } from "../../../talos/config/contract.ts";
import type { DesiredComponentVersions } from "../../../talos/config/kubernetes_components.ts";

/** The ID of the default schematic, which has no extensions and no kernel arguments. */
export const PLAIN_SCHEMATIC = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba";

/** Whether image names contain the schematic. A custom template may omit it. */
export function namesSchematic(template: InstallerTemplate | undefined): boolean {
  if (template === undefined) return true;
  const fields = { Host: "host", Platform: "metal", SecureBoot: false, Version: "1.12.0" };
  return template({ ...fields, Schematic: "a" }) !== template({ ...fields, Schematic: "b" });
}

/**
 * Builds the image reference from the custom template, or else by the image factory's convention,
 * which includes the platform from Talos 1.10 on.
 */
export function installImage(
  fields: InstallerFields,
  contract: Contract,
  template: InstallerTemplate | undefined,
): string {
  const named = { ...fields, Schematic: fields.Schematic || PLAIN_SCHEMATIC };
  if (template !== undefined) return template(named);
  const { Host, Platform, SecureBoot, Schematic, Version } = named;
  const name = since(contract, 10) ? `${Platform}-installer` : "installer";
  return `${Host}/${name}${SecureBoot ? "-secureboot" : ""}/${Schematic}:v${Version}`;
}

/** The settings that determine the names of installer images. */
export interface InstallImageSource {
  /** Host of the image factory, without a scheme. */
  readonly factoryHost: string;
  /** The custom template for image names, if one is configured. */
  readonly template: InstallerTemplate | undefined;
  /** Replaces the generator with texts that another tool has rendered. The server has none. */
  readonly render?: (
    machine: string,
    patchIds: readonly string[],
    components: DesiredComponentVersions | undefined,
  ) => string;
}

/**
 * A cluster's pinned settings. The server's apply until the cluster has some.
 *
 * @param settings Those of a machine, which may name a custom installer.
 */
export function installSourceOf(
  version: Parameters<typeof sourcesOf>[0],
  unpinned: InstallImageSource,
  settings?: Pick<Settings, "installerImage">,
): InstallImageSource {
  const pinned = sourcesOf(version);
  const source = pinned === undefined ? unpinned : {
    factoryHost: new URL(pinned.factory).host,
    template: installerTemplateOf(pinned.installerImage),
  };
  const own = settings?.installerImage;
  return own === undefined ? source : { ...source, template: installerTemplateOf(own) };
}

/**
 * The installer image of a cluster machine. `undefined` until its version and platform are known.
 */
export function imageOfMachine(
  genOptions: Resource<typeof MachineConfigGenOption> | undefined,
  version: Resource<typeof ClusterConfigVersion>,
  unpinned: InstallImageSource,
  settings?: Pick<Settings, "installerImage">,
): string | undefined {
  const { factoryHost, template } = installSourceOf(version, unpinned, settings);
  const image = genOptions?.spec.installImage;
  if (image === undefined || image.talosVersion === "" || image.platform === "") return undefined;
  const fields = {
    Host: factoryHost,
    Platform: image.platform,
    SecureBoot: image.securityState?.secureBoot ?? false,
    Schematic: image.schematicId,
    Version: image.talosVersion,
  };
  // Name the image by its Talos version. For a distribution's own version, use the contract.
  const talos = talosMinor(image.talosVersion) < 0 ? version.spec.version : image.talosVersion;
  return installImage(fields, parseContract(talos), template);
}
