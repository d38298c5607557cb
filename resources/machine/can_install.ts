// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which Talos versions a machine in maintenance mode can install. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import { parseVersion, talosMinor } from "../../lib/lang/version.ts";
import { LABEL_INSTALLED, LABEL_STATIC_MACHINE } from "../labels.ts";
import type { MachineStatus } from "./machine.ts";
import { whyNoTalosStep } from "../talos/compatibility.ts";
import { FIRST_MINOR_WITH } from "../talos/minors.ts";

/** The major and minor number of a version, such as `1.13`. */
export function releaseOf(version: string): string {
  return /\d+\.\d+/.exec(version)?.[0] ?? "(unknown)";
}

/** Whether a machine that is not installed yet can install the cluster's version of Talos. */
export function canInstall(running: string, wanted: string): boolean {
  const [own, other] = [parseVersion(releaseOf(running)), parseVersion(releaseOf(wanted))];
  if (own === undefined || other === undefined || own.major !== other.major) return false;
  // From Talos 1.13 the server chooses the version to install. Older ones install their own
  // version.
  return own.minor === other.minor ||
    own.minor >= FIRST_MINOR_WITH.lifecycleService && own.minor < other.minor;
}

/** The next step for a machine that cannot install a version. */
export function adviseOnMedia(wanted: string): string {
  return `boot from media with Talos ${releaseOf(wanted)}`;
}

/**
 * Why a machine cannot install a version, worded to follow a count. A static provider boots any.
 *
 * @param contract The version of the cluster's configurations, which an upgrade does not raise.
 * Boot media from that version on can read them.
 */
export function whyCannotInstall(
  status: Resource<typeof MachineStatus>,
  wanted: string,
  contract = wanted,
): string | undefined {
  const { metadata, spec } = status;
  const minor = talosMinor(spec.talosVersion);
  const readsConfig = talosMinor(contract) >= 0 && talosMinor(contract) <= minor &&
    minor < talosMinor(wanted);
  const isAble = readsConfig || LABEL_STATIC_MACHINE in metadata.labels ||
    canInstall(spec.talosVersion, wanted);
  if (isAble && whyOutOfReach(status, wanted) === undefined) return;
  return `with Talos ${releaseOf(spec.talosVersion)} that cannot install ${releaseOf(wanted)}`;
}

/** The version that a free machine runs, unless its provider boots the cluster's version. */
export function talosOfFreeMachine({ metadata, spec }: Resource<typeof MachineStatus>): string {
  const isOwn = spec.maintenance && !(LABEL_STATIC_MACHINE in metadata.labels);
  return isOwn ? spec.talosVersion.replace(/^v/, "") : "";
}

/**
 * Why a free machine would never get to a version. A user who names a machine may choose one that
 * {@linkcode whyCannotInstall} passes over, such as one that is downgraded by a minor version.
 */
export function whyOutOfReach(
  status: Resource<typeof MachineStatus>,
  wanted: string,
): string | undefined {
  const running = talosOfFreeMachine(status);
  const isInstalled = LABEL_INSTALLED in status.metadata.labels;
  // Older boot media run the installer of the wanted version, and replace no installed Talos.
  if (!isInstalled && talosMinor(running) < talosMinor(wanted)) return undefined;
  if (whyNoTalosStep(running, wanted) === undefined) return undefined;
  const advice = isInstalled
    ? `wipe its system disk and ${adviseOnMedia(wanted)}`
    : adviseOnMedia(wanted);
  return `runs Talos ${running}, which cannot install the cluster's Talos ${wanted}; ${advice}`;
}
