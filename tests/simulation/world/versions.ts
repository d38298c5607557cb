// SPDX-License-Identifier: AGPL-3.0-or-later

/** The versions that matter to simulated machines. @module */

/** The Talos version with which a cluster starts, unless a run chooses another. */
export const FIRST_VERSION = "1.12.11";

/** The boot loader falls back from this version of Talos. */
export const CRASHING = "1.13.1";

/** With this version of Talos, the kubelet crashes. */
export const UNHEALTHY = "1.13.2";

/** This version of Talos fails to install. */
export const REFUSED = "1.13.3";

/** The newest minor version that the server knows, in a release that works. */
export const NEWEST_TALOS = "1.15.0";

/** The Talos releases between which the user of a run moves. */
export interface TalosReleases {
  /** They work. The cluster starts with the first. */
  readonly good: readonly [string, string, string];
  readonly crashing: string;
  readonly unhealthy: string;
  readonly refused: string;
}

/** From 1.12 to 1.13, which changes the calls of an upgrade. */
export const OLDER_RELEASES: TalosReleases = {
  good: [FIRST_VERSION, "1.12.12", "1.13.9"],
  crashing: CRASHING,
  unhealthy: UNHEALTHY,
  refused: REFUSED,
};

/** Between 1.15 and 1.14, which changes the life cycle of etcd. */
export const NEWER_RELEASES: TalosReleases = {
  good: [NEWEST_TALOS, "1.15.4", "1.14.9"],
  crashing: "1.15.1",
  unhealthy: "1.15.2",
  refused: "1.15.3",
};

/** The contract of a cluster with either list. It allows every step between their releases. */
export const FIRST_CONTRACT = "v1.12";

/** Every third seed has the newer releases. */
export function releasesOfSeed(seed: number): TalosReleases {
  return seed % 3 === 2 ? NEWER_RELEASES : OLDER_RELEASES;
}

/** Whether a version of Talos has this fault. */
export function hasFault(version: string, fault: Exclude<keyof TalosReleases, "good">): boolean {
  return [OLDER_RELEASES, NEWER_RELEASES].some((releases) => releases[fault] === version);
}

/** The patch releases of Kubernetes in which a component crashes, or that have no images. */
export const BAD_RELEASES = { scheduler: ".6", kubelet: ".7", missing: ".9" } as const;
