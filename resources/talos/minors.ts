// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What Batuta knows about each minor version of Talos, from the source of its releases. Nothing is
 * known about a later one.
 *
 * @module
 */

import { talosMinor } from "../../lib/lang/version.ts";

/** The oldest and the newest minor number of a range, both included. */
export type MinorRange = readonly [oldest: number, newest: number];

/** The facts about one minor version of Talos. */
export interface TalosMinor {
  readonly minor: number;
  /** The last release whose source was read. */
  readonly lastRead: string;
  /** The minor version of the etcd that it ships. */
  readonly etcd: string;
  /** The Kubernetes versions that it supports. */
  readonly kubernetes: MinorRange;
  /** The Talos versions that its installer can replace. */
  readonly replaces: MinorRange;
}

/** Every minor version that the server supports, oldest first. */
export const TALOS_MINORS: readonly TalosMinor[] = [
  { minor: 9, lastRead: "1.9.6", etcd: "3.5", kubernetes: [27, 32], replaces: [8, 10] },
  { minor: 10, lastRead: "1.10.9", etcd: "3.5", kubernetes: [28, 33], replaces: [8, 11] },
  { minor: 11, lastRead: "1.11.6", etcd: "3.6", kubernetes: [29, 34], replaces: [9, 12] },
  { minor: 12, lastRead: "1.12.11", etcd: "3.6", kubernetes: [30, 35], replaces: [10, 13] },
  { minor: 13, lastRead: "1.13.10", etcd: "3.6", kubernetes: [31, 36], replaces: [11, 14] },
  { minor: 14, lastRead: "1.14.9", etcd: "3.7", kubernetes: [32, 37], replaces: [12, 15] },
  { minor: 15, lastRead: "1.15.0", etcd: "3.7", kubernetes: [33, 38], replaces: [13, 16] },
];

/** The first minor version of Talos with each feature. The configuration schema marks its own. */
export const FIRST_MINOR_WITH = {
  /** It stores a node token. */
  nodeToken: 6,
  /** It reads the kernel argument `talos.config.inline`. */
  inlineConfig: 8,
  /** An installed machine boots with its image's kernel arguments, not with those of its media. */
  imageArguments: 10,
  /** The image factory has an installer for each platform. */
  unifiedInstaller: 10,
  /** The image factory serves its talosctl. */
  factoryTalosctl: 11,
  /** It reads the kernel argument `talos.config.early`. */
  earlyConfig: 11,
  /** It has a resource with its kernel command line. */
  cmdlineResource: 11,
  /** Its installer can give GRUB the command line of the UKI. */
  grubUkiCmdline: 12,
  /** It reads a configuration that is embedded in the image. */
  embeddedConfig: 12,
  /** It has `LifecycleService`, which installs and upgrades to a version of the caller's choice. */
  lifecycleService: 13,
  /** It does not install itself when a configuration is applied. */
  separateInstallation: 14,
  /** It has `MDService`, which destroys software RAID arrays. */
  mdService: 14,
} as const;

/** The number of the oldest minor version that the server supports. */
export const FIRST_KNOWN_MINOR: number = Math.min(...TALOS_MINORS.map(({ minor }) => minor));

/** The number of the newest minor version whose source was read. */
export const LAST_KNOWN_MINOR: number = Math.max(...TALOS_MINORS.map(({ minor }) => minor));

/** The facts about a version such as `v1.14.1`; `undefined` if the table does not have its minor. */
export function findTalosMinor(talos: string): TalosMinor | undefined {
  const wanted = talosMinor(talos);
  return TALOS_MINORS.find(({ minor }) => minor === wanted);
}

/** Whether a version such as `v1.16.0` is later than every minor version whose source was read. */
export function isUnknownTalos(talos: string): boolean {
  return talosMinor(talos) > LAST_KNOWN_MINOR;
}

/**
 * Whether controllers manage etcd. They report an EtcdMembershipStatus, list the service only once it
 * has been started, and restart it when its settings change. The boot does not wait for it.
 */
export function hasEtcdControllers(talos: string): boolean {
  return talosMinor(talos) >= 15;
}

/** Words a finding about an unknown version as one about the last known one. */
export function asOlderRule(message: string, talosVersion: string): string {
  const talos = talosVersion.replace(/^v/, "");
  return `not checked for Talos ${talos}; on 1.${LAST_KNOWN_MINOR}, ${message}`;
}
