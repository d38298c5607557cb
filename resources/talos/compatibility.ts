// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Version compatibility: which Kubernetes versions each Talos version supports, and which upgrade
 * paths are valid.
 *
 * Since Talos 1.10, each release has moved these limits by one minor version. Later releases are
 * assumed to do the same.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { isOlderRelease, parseRelease, talosMinor } from "../../lib/lang/version.ts";
import { ANNOTATION_TALOS_VERSION } from "../labels.ts";
import type { OfferedTalosVersion } from "./talos_version.ts";

/** The newest minor version of Talos that this release of Batuta was tested with. */
export const LAST_TESTED_MINOR = 14;

/** Whether a Talos version has a later minor version than any that was tested. */
export function isUntestedTalos(talos: string): boolean {
  return talosMinor(talos) > LAST_TESTED_MINOR;
}

/** The version of Talos inside an offered image. */
export function talosOf({ metadata }: Resource<typeof OfferedTalosVersion>): string {
  return metadata.annotations[ANNOTATION_TALOS_VERSION] ?? metadata.id;
}

/**
 * Why the installer of Talos `to` refuses a machine that runs `from`; `undefined` if it accepts.
 */
export function whyNoTalosStep(from: string, to: string): string | undefined {
  const [host, target] = [talosMinor(from), talosMinor(to)];
  if (host < 0 || target < 0) return undefined;
  const [oldest, newest] = [target === 9 ? 8 : target - 2, target + 1];
  if (host >= oldest && host <= newest) return undefined;
  return `Talos ${to} can replace only Talos 1.${oldest} to 1.${newest}, not ${from}: go to 1.${
    host + Math.sign(target - host)
  } first`;
}

/** The etcd minor version that a Talos version ships; `undefined` for a Talos newer than this table. */
function etcdOfTalos(talos: string): string | undefined {
  const minor = talosMinor(talos);
  if (minor < 0 || minor > 14) return undefined;
  return minor <= 10 ? "3.5" : minor <= 13 ? "3.6" : "3.7";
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

/** Why a Talos version does not support a Kubernetes version; `undefined` if it does. */
export function whyNoKubernetesOn(talos: string, kubernetes: string): string | undefined {
  const [minor, wanted] = [talosMinor(talos), parseRelease(kubernetes)];
  if (minor < 0 || wanted === undefined) return undefined;
  const [oldest, newest] = [minor + 18, minor + 23];
  if (wanted.major === 1 && wanted.minor >= oldest && wanted.minor <= newest) return undefined;
  return `Talos ${talos} supports Kubernetes 1.${oldest} to 1.${newest}, not ${kubernetes}`;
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
