// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Version compatibility: which Kubernetes versions each Talos version supports, and which upgrade
 * paths are valid.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { isOlderRelease, parseRelease, talosMinor } from "../../lib/lang/version.ts";
import { ANNOTATION_TALOS_VERSION } from "../labels.ts";
import { findTalosMinor, TALOS_MINORS } from "./minors.ts";
import type { OfferedTalosVersion } from "./talos_version.ts";

/** The version of Talos inside an offered image. */
export function talosOf({ metadata }: Resource<typeof OfferedTalosVersion>): string {
  return metadata.annotations[ANNOTATION_TALOS_VERSION] ?? metadata.id;
}

/**
 * Why the installer of Talos `to` refuses a machine that runs `from`; `undefined` if it accepts, or
 * if its range is unknown and the step is to an adjacent minor version.
 */
export function whyNoTalosStep(from: string, to: string): string | undefined {
  const [host, target] = [talosMinor(from), talosMinor(to)];
  if (host < 0 || target < 0) return undefined;
  const known = findTalosMinor(to)?.replaces;
  const [oldest, newest] = known ?? [target - 1, target + 1];
  if (host >= oldest && host <= newest) return undefined;
  const advice = `go to 1.${host + Math.sign(target - host)} first`;
  return known === undefined
    ? `This Batuta does not know whether Talos ${to} can replace ${from}: ${advice}`
    : `Talos ${to} can replace only Talos 1.${oldest} to 1.${newest}, not ${from}: ${advice}`;
}

/** The etcd minor version that a Talos version ships; `undefined` for an unknown Talos. */
export function etcdOfTalos(talos: string): string | undefined {
  const minor = talosMinor(talos);
  return TALOS_MINORS.find((known) => minor >= 0 && known.minor >= minor)?.etcd;
}

/** Whether two Talos versions may ship different etcd minor versions. */
export function changesEtcd(from: string, to: string): boolean {
  return etcdOfTalos(from) !== etcdOfTalos(to);
}

/**
 * The version that etcd must be downgraded to before a control plane changes its Talos, if any. An
 * older etcd does not start on the data of a newer minor version.
 */
export function etcdDowngradeFor(from: string, to: string): string | undefined {
  return talosMinor(to) < talosMinor(from) && changesEtcd(from, to) ? etcdOfTalos(to) : undefined;
}

/**
 * Why the server does not run a Kubernetes version on a Talos version; `undefined` if it does. For
 * an unknown Talos, it allows the nearest known range, moved by one for each minor version.
 */
export function whyNoKubernetesOn(talos: string, kubernetes: string): string | undefined {
  const [minor, wanted] = [talosMinor(talos), parseRelease(kubernetes)];
  const nearest = TALOS_MINORS.findLast((known) => known.minor <= minor) ?? TALOS_MINORS[0];
  if (minor < 0 || wanted === undefined || nearest === undefined) return undefined;
  const distance = minor - nearest.minor;
  const [oldest, newest] = [nearest.kubernetes[0] + distance, nearest.kubernetes[1] + distance];
  if (wanted.major === 1 && wanted.minor >= oldest && wanted.minor <= newest) return undefined;
  const range = `1.${oldest} to 1.${newest}, not ${kubernetes}`;
  return distance === 0
    ? `Talos ${talos} supports Kubernetes ${range}`
    : `This Batuta does not know which Kubernetes Talos ${talos} supports, and allows only ${range}`;
}

/** Why Kubernetes cannot change between two versions; `undefined` if it can. */
export function whyNoKubernetesStep(from: string, to: string): string | undefined {
  const [before, after] = [parseRelease(from), parseRelease(to)];
  if (before === undefined || after === undefined) return undefined;
  if (isOlderRelease(after, before)) {
    return `Kubernetes cannot be downgraded from ${from} to an earlier minor version`;
  }
  if (after.major === before.major && after.minor <= before.minor + 1) return undefined;
  return `Kubernetes cannot skip a minor version: go from ${from} to ${before.major}.${
    before.minor + 1
  } first`;
}
