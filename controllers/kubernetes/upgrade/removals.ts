// SPDX-License-Identifier: AGPL-3.0-or-later

/** The flags, admission plugins and APIs that each Kubernetes minor version removes. @module */

import type { Component } from "../../../talos/config/kubernetes_components.ts";

/** The names that one version removes. Each field is a space-separated list. */
interface Removals {
  readonly flags?: Partial<Record<Component, string>>;
  readonly admissionPlugins?: string;
  /** Paths under `/apis`. */
  readonly resources?: string;
}

/** The removals by Kubernetes minor version. */
export const REMOVALS: Readonly<Record<number, Removals>> = {
  30: {
    admissionPlugins: "SecurityContextDeny",
  },
  31: {
    flags: {
      kubelet: "keep-terminated-pod-volumes iptables-masquerade-bit iptables-drop-bit",
      "kube-controller-manager": `volume-host-cidr-denylist volume-host-allow-local-loopback
        horizontal-pod-autoscaler-upscale-delay horizontal-pod-autoscaler-downscale-delay`,
    },
  },
  32: {
    resources: "resource.k8s.io/v1alpha3/podschedulingcontexts",
  },
  33: {
    flags: { "kube-apiserver": "cloud-config" },
  },
  34: {
    flags: { kubelet: "cloud-config" },
  },
  35: {
    flags: { kubelet: "pod-infra-container-image" },
  },
  37: {
    flags: {
      kubelet: `application-metrics-count-limit boot-id-file container-hints containerd
        containerd-namespace enable-load-reader event-storage-age-limit event-storage-event-limit
        global-housekeeping-interval log-cadvisor-usage machine-id-file
        storage-driver-buffer-duration storage-driver-db storage-driver-host
        storage-driver-password storage-driver-secure storage-driver-table storage-driver-user`,
    },
    resources: "scheduling.k8s.io/v1alpha2/workloads scheduling.k8s.io/v1alpha2/podgroups",
  },
};
