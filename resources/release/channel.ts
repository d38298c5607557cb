// SPDX-License-Identifier: AGPL-3.0-or-later

/** The releases that a cluster with a release channel follows. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { parseVersion } from "../../lib/lang/version.ts";
import { settingsOf } from "../cluster/settings.ts";
import type { Versions } from "../talos/upgrade_path.ts";

/** The channel that follows the newest patch release of the current minor versions. */
export const PATCH_CHANNEL = "patch";

/** The delay of a cluster's release channel in ms; `undefined` if the cluster follows no channel. */
export function releaseDelayOf(cluster: Pick<Metadata, "annotations">): number | undefined {
  const { releaseChannel, releaseDelayMs } = settingsOf(cluster);
  return releaseChannel === PATCH_CHANNEL ? releaseDelayMs : undefined;
}

/** Whether `candidate` is a later patch release than `version`, of the same minor version. */
export function isNewerPatch(candidate: string, version: string): boolean {
  const [next, now] = [parseVersion(candidate), parseVersion(version)];
  if (next === undefined || next.major !== now?.major || next.minor !== now.minor) return false;
  return next.patch > now.patch ||
    next.patch === now.patch && isPreRelease(version) && !isPreRelease(candidate);
}

/** Whether two pairs of versions differ at most in their patch releases. */
export function hasSameMinors(a: Versions, b: Versions): boolean {
  return (["talosVersion", "kubernetesVersion"] as const).every((field) =>
    a[field] === b[field] || isNewerPatch(a[field], b[field]) || isNewerPatch(b[field], a[field])
  );
}

/** Whether a version is an alpha, a beta or a release candidate. */
export function isPreRelease(version: string): boolean {
  return version.includes("-");
}

/** Whether the git source or other tool that manages a cluster leaves patch releases to its channel. */
export function leavesPatchesToChannel(cluster: Pick<Metadata, "annotations">): boolean {
  return settingsOf(cluster).patchReleases === "channel" && releaseDelayOf(cluster) !== undefined;
}
