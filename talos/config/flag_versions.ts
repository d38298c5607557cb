// SPDX-License-Identifier: AGPL-3.0-or-later

/** Which command-line flags each minor version of Kubernetes and etcd has, from their source. @module */

import {
  API_SERVER_FLAGS,
  CONTROLLER_MANAGER_FLAGS,
  ETCD_FLAGS,
  KUBELET_FLAGS,
  SCHEDULER_FLAGS,
} from "./flag_names.ts";
import type { Component } from "./kubernetes_components.ts";

/** A component whose flags are known. */
export type FlagComponent = Exclude<Component, "kube-proxy">;

/** Space-separated names, by component and minor version. */
type FlagChanges = Readonly<Partial<Record<Component, Readonly<Record<number, string>>>>>;

const OLDEST_MINOR = 30;
const NEWEST_MINOR = 38;

/** The minor versions of etcd 3 whose flags are known. */
export const ETCD_MINORS = { oldest: 5, newest: 7 } as const;

/** The flags that each minor version of etcd 3 is the first to lack. */
const REMOVED_ETCD_FLAGS = [
  [6, /^(?:enable-v2|experimental-enable-v2v3|proxy(?:-.+)?)$/],
  [7, /^experimental-/],
] as const;

const FLAGS_OF_34: Readonly<Record<FlagComponent, ReadonlySet<string>>> = {
  "kube-apiserver": API_SERVER_FLAGS,
  "kube-controller-manager": CONTROLLER_MANAGER_FLAGS,
  "kube-scheduler": SCHEDULER_FLAGS,
  kubelet: KUBELET_FLAGS,
};

const ADDED_FLAGS: FlagChanges = {
  "kube-apiserver": {
    31: "disable-http2-serving emulated-version storage-initialization-timeout",
    32: "requestheader-uid-headers service-account-signing-endpoint",
    33: "emulation-forward-compatible runtime-config-emulation-forward-compatible",
    34: `coordinated-leadership-lease-duration coordinated-leadership-renew-deadline
      coordinated-leadership-retry-period`,
    35: "min-compatibility-version",
    36: "tls-curve-preferences",
    38: `disable-pod-subresources enable-endpoint-load-metrics storage-compression-config
      watch-cache-max-events`,
  },
  "kube-controller-manager": {
    31: "disable-http2-serving emulated-version",
    32: "concurrent-daemonset-syncs requestheader-uid-headers",
    35: `concurrent-device-taint-eviction-syncs controller-shutdown-timeout
      min-compatibility-version`,
    36: "concurrent-resourceclaim-syncs tls-curve-preferences",
    37: "concurrent-disruption-syncs concurrent-node-lifecycle-syncs",
    38: `cluster-domain concurrent-eviction-request-syncs
      concurrent-imperative-eviction-responder-syncs leader-elect-recovery-deadline
      service-serving-signer-cert service-serving-signer-key service-serving-trust-bundle`,
  },
  "kube-scheduler": {
    31: "disable-http2-serving emulated-version",
    32: "requestheader-uid-headers",
    35: "min-compatibility-version",
    36: "tls-curve-preferences",
  },
  kubelet: { 31: "fail-cgroupv1" },
};

/** The flags that each minor version is the first to lack. */
export const REMOVED_FLAGS: FlagChanges = {
  "kube-apiserver": {
    31: "cloud-provider-gce-lb-src-cidrs",
    33: "cloud-config cloud-provider",
  },
  "kube-controller-manager": {
    31: `horizontal-pod-autoscaler-downscale-delay horizontal-pod-autoscaler-upscale-delay
      volume-host-allow-local-loopback volume-host-cidr-denylist`,
  },
  kubelet: {
    31: "iptables-drop-bit iptables-masquerade-bit keep-terminated-pod-volumes",
    34: "cloud-config register-schedulable",
    35: "pod-infra-container-image",
    37: `application-metrics-count-limit boot-id-file container-hints containerd
      containerd-namespace enable-load-reader event-storage-age-limit event-storage-event-limit
      global-housekeeping-interval log-cadvisor-usage machine-id-file
      storage-driver-buffer-duration storage-driver-db storage-driver-host
      storage-driver-password storage-driver-secure storage-driver-table storage-driver-user`,
  },
};

/** The minor version of each change, by `COMPONENT FLAG`. */
function indexChanges(changes: FlagChanges): ReadonlyMap<string, number> {
  return new Map(
    Object.entries(changes).flatMap(([component, byMinor]) =>
      Object.entries(byMinor).flatMap(([minor, names]) =>
        names.split(/\s+/).map((name) => [`${component} ${name}`, Number(minor)] as const)
      )
    ),
  );
}

const ADDED_IN = indexChanges(ADDED_FLAGS);
const REMOVED_IN = indexChanges(REMOVED_FLAGS);

/** The minor version with known flags that is nearest to this one. */
export function nearestFlagMinor(minor: number): number {
  return Math.min(Math.max(minor, OLDEST_MINOR), NEWEST_MINOR);
}

/** Whether a component has a flag. An unknown minor version counts as the nearest known one. */
export function hasFlag(component: FlagComponent, minor: number, flag: string): boolean {
  // Kubernetes reads an underscore as a dash.
  const name = flag.replaceAll("_", "-");
  const removed = REMOVED_IN.get(`${component} ${name}`);
  if (removed !== undefined) return minor < removed;
  const added = ADDED_IN.get(`${component} ${name}`);
  return added === undefined ? FLAGS_OF_34[component].has(name) : minor >= added;
}

/** The flags of a component's minor version. */
export function listFlags(component: FlagComponent, minor: number): string[] {
  const changed = [ADDED_FLAGS, REMOVED_FLAGS]
    .flatMap((changes) => Object.values(changes[component] ?? {}))
    .flatMap((names) => names.split(/\s+/));
  return [...FLAGS_OF_34[component].union(new Set(changed))]
    .filter((flag) => hasFlag(component, minor, flag));
}

/** The flags of a minor version of etcd 3. Those that 3.6 added count for 3.5 too. */
export function listEtcdFlags(minor: number): string[] {
  return [...ETCD_FLAGS].filter((flag) =>
    !REMOVED_ETCD_FLAGS.some(([since, names]) => minor >= since && names.test(flag))
  );
}
