// SPDX-License-Identifier: AGPL-3.0-or-later

/** The differences in behavior between Talos versions. @module */

import { talosMinor } from "../lib/lang/version.ts";

/** Talos 1.14 and later never reboots for a configuration, and is installed by a separate call. */
export function isRecentTalos(version: string): boolean {
  return talosMinor(version) >= 14;
}

/** Up to 1.14.0-rc.1, the version of the static pods' files includes that of the scheduler's. */
export function versionsSchedulerFile(version: string): boolean {
  return talosMinor(version) < 14 || /^v?1\.14\.0-/.test(version);
}

/** From Talos 1.13 on a machine in maintenance has the whole machine API. */
export function hasFullMaintenanceApi(version: string): boolean {
  return talosMinor(version) >= 13;
}

/** The default etcd version of a Talos release. */
export function defaultEtcdVersion(version: string): string {
  const minor = talosMinor(version);
  if (minor >= 14) return isAtLeast(version, 14, 9) ? "3.7.5" : "3.7.1";
  return { 13: "3.6.12", 12: "3.6.11", 11: "3.6.5", 10: "3.5.26" }[minor] ?? "3.5.21";
}

/** From Talos 1.15 on, controllers start and restart etcd, and the boot does not wait for it. */
export function hasEtcdControllers(version: string): boolean {
  return talosMinor(version) >= 15;
}

/** Talos 1.11 added the EtcdDowngrade calls. */
export function hasEtcdDowngradeCalls(version: string): boolean {
  return talosMinor(version) >= 11;
}

/** From Talos 1.13.10 on, the API refuses to change the META keys that Talos itself manages. */
export function protectsMetaKeys(version: string): boolean {
  return isAtLeast(version, 13, 10);
}

function isAtLeast(version: string, minor: number, patch: number): boolean {
  const own = talosMinor(version);
  return own > minor || own === minor && parseInt(version.split(".")[2] ?? "") >= patch;
}

/** From Talos 1.14.3 on, a second try returns to the configuration from before the first. */
export function stacksTries(version: string): boolean {
  return isAtLeast(version, 14, 3);
}

/** From Talos 1.15 on, a client can ask for sensitive resources without their secrets. */
export function redactsResources(version: string): boolean {
  return talosMinor(version) >= 15;
}

/** From Talos 1.15 on, a role header without the impersonator role is an error. */
export function refusesStrayRoles(version: string): boolean {
  return talosMinor(version) >= 15;
}

/** From Talos 1.15 on, the `ca.crt` of pods has every accepted CA, not only the issuing one. */
export function publishesAcceptedCas(version: string): boolean {
  return talosMinor(version) >= 15;
}
