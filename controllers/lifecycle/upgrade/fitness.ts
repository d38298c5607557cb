// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pre-checks that every machine must pass before the Talos upgrade of its cluster starts.
 *
 * @module
 */

import { listedNames } from "../../../lib/base/words.ts";
import type { Found } from "../../../lib/cosi/inputs.ts";
import { isLowerVersion, talosMinor } from "../../../lib/lang/version.ts";
import type { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { whyNoTalosStep } from "../../../resources/talos/compatibility.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { validateConfig } from "../../../talos/config/validate/validate.ts";
import { NODE_MASK_FLAG } from "../../../talos/config/convert/corrections.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { documentsOf } from "../../config/config_text.ts";
import { treeOf } from "../../../talos/config/schematic_text.ts";
import { systemDiskOf } from "../../config/install/installation_plan.ts";
import type { Image, ReportedImage } from "../../config/image/system_image.ts";

/** Why the image would fail on the machine; absent if the image fits. */
export function whyUnfit(
  wanted: Image,
  seen: ReportedImage | undefined,
  status: Found<typeof MachineStatus>,
  config: string,
): string | undefined {
  if (seen === undefined) return undefined;
  if (systemDiskOf(status) === "") {
    return "the machine runs from boot media and has no installed Talos to upgrade";
  }
  const bootsUki = status?.spec.securityState?.bootedWithUki === true;
  return whyVersionUnfit(wanted.talos, { talos: seen.talos, bootsUki, config });
}

/** Why a Talos version would fail on an installed machine; absent if the version fits. */
export function whyVersionUnfit(
  wanted: string,
  { talos, bootsUki, config }: Readonly<{ talos: string; bootsUki: boolean; config: string }>,
): string | undefined {
  return whyNoTalosStep(talos, wanted) ??
    whyLosesKernelArgs(wanted, bootsUki, config) ??
    whyStopsControllerManager(config, talos, wanted) ??
    whyUnreadable(config, talos, wanted);
}

/** The value at a path in the `v1alpha1` document of a machine configuration. */
function configValue(config: string, ...path: readonly string[]): unknown {
  const main = documentsOf(config)?.find(({ kind }) => kind === MAIN_KIND);
  return path.reduce<unknown>((value, key) => treeOf(value)[key], main?.value);
}

/** Whether a machine configuration sets its own etcd image. */
export function pinsEtcdImage(config: string): boolean {
  return etcdSettingsOf(documentsOf(config) ?? []).image !== undefined;
}

/**
 * The installers of the 1.14.0 prereleases up to rc.1 drop the image's kernel arguments on GRUB when
 * the configuration has no `machine.install`. The machine would not find the server after a reset.
 */
function whyLosesKernelArgs(
  talos: string,
  bootsUki: boolean,
  config: string,
): string | undefined {
  const isAffected = /^1\.14\.0-(?:alpha\.|beta\.|rc\.[01]$)/.test(talos) && config !== "" &&
    !bootsUki &&
    configValue(config, "machine", "install") === undefined;
  return isAffected
    ? `the installer of Talos ${talos} drops the image's kernel arguments on a machine that boots ` +
      "with GRUB: choose a later Talos version"
    : undefined;
}

/** The generator converts the flag only after the upgrade, with the next change. */
function whyStopsControllerManager(
  config: string,
  running: string,
  wanted: string,
): string | undefined {
  const isAffected = talosMinor(running) < 14 && talosMinor(wanted) >= 14 &&
    configValue(config, "machine", "type") !== "worker" &&
    configValue(config, "cluster", "controllerManager", "extraArgs", NODE_MASK_FLAG) !== undefined;
  return isAffected
    ? `kube-controller-manager does not start with --${NODE_MASK_FLAG} on Talos ${wanted}: ` +
      `rename the flag to ${NODE_MASK_FLAG}-ipv4 or -ipv6 in its config patch`
    : undefined;
}

/** An older Talos may reject a configuration that a newer one accepts, and then not boot. */
function whyUnreadable(config: string, running: string, talosVersion: string): string | undefined {
  if (config === "" || !isLowerVersion(talosVersion, running)) return undefined;
  const errorsIn = (talosVersion: string) =>
    validateConfig(config, { talosVersion, mode: "cloud" }).filter(({ severity }) =>
      severity === "error"
    );
  const borne = new Set(errorsIn(running).map(({ message }) => message));
  const errors = errorsIn(talosVersion).filter(({ message }) => !borne.has(message));
  if (errors.length === 0) return undefined;
  return `Talos ${talosVersion} would refuse the machine's configuration ` +
    `(${listedNames(errors.map(({ message }) => message))}): change its patches first`;
}

/** Whether an installed machine runs a Talos that is too old for its cluster's configurations. */
export function isTooOld(
  status: Found<typeof MachineStatus>,
  contract: Found<typeof ClusterConfigVersion>,
): boolean {
  const minor = talosMinor(status?.spec.talosVersion ?? "");
  return Boolean(systemDiskOf(status)) && minor >= 0 &&
    minor < talosMinor(contract?.spec.version ?? "");
}
