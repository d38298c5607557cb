// SPDX-License-Identifier: AGPL-3.0-or-later

/** The versions that do not work on simulated machines. @module */

/** The boot loader falls back from this version of Talos. */
export const CRASHING = "1.13.1";

/** With this version of Talos, the kubelet crashes. */
export const UNHEALTHY = "1.13.2";

/** This version of Talos fails to install. */
export const REFUSED = "1.13.3";

/** The patch releases of Kubernetes in which a component crashes, or that have no images. */
export const BAD_RELEASES = { scheduler: ".6", kubelet: ".7", missing: ".9" } as const;
