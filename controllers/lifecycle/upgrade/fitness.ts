// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pre-checks that every machine must pass before the Talos upgrade of its cluster starts.
 *
 * @module
 */

import { listedNames } from "../../../lib/base/words.ts";
import type { Found } from "../../../lib/cosi/inputs.ts";
import { parseRelease, talosMinor } from "../../../lib/lang/version.ts";
import type { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  etcdOfTalos,
  whyNoKubernetesOn,
  whyNoTalosStep,
} from "../../../resources/talos/compatibility.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import { listKubernetesImages } from "../../../talos/config/validate/kubernetes_images.ts";
import { listRejections, type VersionChange } from "./rejections.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { NODE_MASK_FLAG } from "../../../talos/config/convert/corrections.ts";
import { listEtcdFlags } from "../../../talos/config/flag_versions.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { documentsOf, modelOf, redactedText } from "../../config/config_text.ts";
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
  return whyVersionUnfit(config, versionChangeOf(seen.talos, wanted.talos, status), bootsUki);
}

/** A change of the version on the platform of a machine. */
export function versionChangeOf(
  from: string,
  to: string,
  status: Found<typeof MachineStatus>,
): VersionChange {
  return { from, to, isMetal: status?.spec.platformMetadata?.platform === "metal" };
}

/** Why a machine's configuration must change before its Talos version does. */
export function whyConfigUnfit(config: string, change: VersionChange): string | undefined {
  return whyStopsControlPlane(config, change.from, change.to) ?? whyEtcdLacksFlag(config, change) ??
    whyRejected(config, change) ?? whyUnsupportedImage(config, change);
}

/** Why a Talos version would fail on an installed machine; absent if the version fits. */
export function whyVersionUnfit(
  config: string,
  change: VersionChange,
  bootsUki: boolean,
): string | undefined {
  return whyNoTalosStep(change.from, change.to) ??
    whyLosesKernelArgs(change.to, bootsUki, config) ?? whyConfigUnfit(config, change);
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

/** Talos 1.14 begins to set these itself, except `cipher-suites`, which etcd refuses with TLS 1.3. */
const ETCD_FLAGS_BEFORE_1_14: readonly string[] = [
  "cipher-suites",
  "feature-gates",
  "listen-client-http-urls",
  "tls-min-version",
  "watch-progress-notify-interval",
];

/** Flags that Talos 1.14 accepts, and with which a component then does not start. */
function whyStopsControlPlane(config: string, running: string, wanted: string): string | undefined {
  const hasFlag = (component: string, flag: string): boolean =>
    talosMinor(running) < 14 && talosMinor(wanted) >= 14 &&
    configValue(config, "machine", "type") !== "worker" &&
    configValue(config, "cluster", component, "extraArgs", flag) !== undefined;
  // The generator converts this flag only after the upgrade, with the next change.
  if (hasFlag("controllerManager", NODE_MASK_FLAG)) {
    return `kube-controller-manager does not start with --${NODE_MASK_FLAG} on Talos ${wanted}: ` +
      `rename the flag to ${NODE_MASK_FLAG}-ipv4 or -ipv6 in its config patch`;
  }
  const etcdFlag = ETCD_FLAGS_BEFORE_1_14.find((flag) => hasFlag("etcd", flag));
  if (etcdFlag !== undefined) {
    return `Talos ${wanted} does not start etcd with --${etcdFlag}: remove the flag from its ` +
      "config patch";
  }
  return hasFlag("apiServer", "tls-min-version")
    ? `Talos ${wanted} does not start kube-apiserver with --tls-min-version: remove the flag from ` +
      "its config patch"
    : undefined;
}

/** Talos 1.14 ships etcd 3.7, for example, which has none of the `experimental-` flags. */
function whyEtcdLacksFlag(config: string, { from, to }: VersionChange): string | undefined {
  const [before, after] = [from, to].map((talos) => parseRelease(etcdOfTalos(talos) ?? "")?.minor);
  if (before === undefined || after === undefined || before === after) return undefined;
  const { image, extraArgs } = etcdSettingsOf(documentsOf(config) ?? []);
  if (image || configValue(config, "machine", "type") === "worker") return undefined;
  const lost = new Set(listEtcdFlags(before)).difference(new Set(listEtcdFlags(after)));
  const flag = Object.keys(extraArgs).find((name) => lost.has(name));
  return flag &&
    `Talos ${to} has etcd 3.${after}, which does not start with --${flag}: remove the flag from ` +
      "its config patch";
}

/** The installer would fail, or else the machine would not boot. */
function whyRejected(config: string, change: VersionChange): string | undefined {
  const errors = listRejections(config, change);
  if (errors.length === 0) return undefined;
  // A message may quote a value, so it is shown only if it also occurs without the secrets.
  const safe = new Set(listRejections(redactedText(new TextEncoder().encode(config)), change));
  const shown = errors.map((error) =>
    safe.has(error) ? error : "the value of a secret is not valid"
  );
  return describeRejection(change.to, shown);
}

/** Talos also refuses a Kubernetes version that it does not support, which a patch may have pinned. */
function whyUnsupportedImage(config: string, { from, to }: VersionChange): string | undefined {
  if (talosMinor(from) === talosMinor(to) || isUnknownTalos(to)) return undefined;
  const errors = listKubernetesImages(modelOf(config), talosMinor(to)).flatMap(
    ({ setting, version }) => {
      const problem = version && whyNoKubernetesOn(to, version);
      return problem ? [`${setting}: ${problem}`] : [];
    },
  );
  return errors.length === 0 ? undefined : describeRejection(to, errors);
}

function describeRejection(talos: string, errors: readonly string[]): string {
  return `Talos ${talos} would refuse the machine's configuration (${listedNames(errors)}): ` +
    "correct or remove that setting in its config patch";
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
