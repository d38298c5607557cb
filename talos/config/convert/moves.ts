// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The v1alpha1 fields that have the same meaning as a field of a Talos 1.14 document.
 *
 * @module
 */

/** A v1alpha1 field and the field that replaces it. */
export interface Move {
  readonly from: string;
  readonly kind: string;
  /** The path in the document. */
  readonly to: string;
  /** Converts the value, if its form differs. */
  readonly convert?: ((value: unknown) => unknown) | undefined;
}

/** Fields as `name`, or as `name:newName`. */
function moves(section: string, kind: string, fields: string, convert?: Move["convert"]): Move[] {
  return fields.split(" ").map((field) => {
    const [name = "", to = name] = field.split(":");
    return { from: `${section}.${name}`, kind, to, convert };
  });
}

function not(value: unknown): boolean {
  return value !== true;
}

const POD = "image extraArgs env resources";

/** The fields of `machine.kubelet` that configure the kubelet itself, not its node. */
export const KUBELET_MOVES: readonly Move[] = [
  ...moves(
    "machine.kubelet",
    "KubeletConfig",
    "image clusterDNS extraArgs extraConfig:config defaultRuntimeSeccompProfileEnabled",
  ),
  ...moves(
    "machine.kubelet",
    "KubeCredentialProviderConfig",
    "credentialProviderConfig:configuration",
  ),
];

/** All fields that are converted one to one. */
export const MOVES: readonly Move[] = [
  ...KUBELET_MOVES,
  ...moves("machine.kubelet", "KubeNodeConfig", "skipNodeRegistration registerWithFQDN nodeIP"),
  ...moves(
    "machine",
    "KubeNodeConfig",
    "nodeLabels:labels nodeAnnotations:annotations nodeTaints:taints",
  ),
  ...moves("machine.network", "HostnameConfig", "hostname"),
  ...moves(
    "machine.network",
    "ResolverConfig",
    "searchDomains:searchDomains.domains disableSearchDomain:searchDomains.disableDefault",
  ),
  ...moves(
    "machine.network",
    "ResolverConfig",
    "nameservers",
    (addresses) => [addresses].flat().map((address) => ({ address })),
  ),
  ...moves("machine.features", "ResolverConfig", "hostDNS"),
  ...moves("machine.features.kubePrism", "KubePrismConfig", "port"),
  ...moves("cluster.apiServer", "KubeAPIServerConfig", `${POD} certSANs:certExtraSANs`),
  ...moves("cluster.controlPlane", "KubeAPIServerConfig", "localAPIServerPort:apiPort"),
  ...moves("cluster.apiServer", "KubeAuditPolicyConfig", "auditPolicy:configuration"),
  ...moves("cluster.controllerManager", "KubeControllerManagerConfig", POD),
  ...moves(
    "machine.controlPlane.controllerManager",
    "KubeControllerManagerConfig",
    "disabled:enabled",
    not,
  ),
  ...moves("cluster.scheduler", "KubeSchedulerConfig", `${POD} config`),
  ...moves("machine.controlPlane.scheduler", "KubeSchedulerConfig", "disabled:enabled", not),
  ...moves("cluster.coreDNS", "KubeCoreDNSConfig", "image"),
  ...moves("cluster.coreDNS", "KubeCoreDNSConfig", "disabled:enabled", not),
  ...moves("cluster.network", "KubeNetworkConfig", "dnsDomain podSubnets serviceSubnets"),
  ...moves(
    "cluster.network.cni.flannel",
    "KubeFlannelCNIConfig",
    "extraArgs kubeNetworkPoliciesEnabled",
  ),
  ...moves("cluster.proxy", "KubeProxyConfig", "image mode"),
  ...moves("cluster.proxy", "KubeProxyConfig", "disabled:enabled", not),
  // From 1.14 kube-proxy has a configuration file, and then ignores most of its flags.
  ...moves(
    "cluster.proxy.extraArgs",
    "KubeProxyConfig",
    "metrics-bind-address:config.metricsBindAddress ipvs-scheduler:config.ipvs.scheduler",
  ),
  ...moves(
    "cluster.proxy.extraArgs",
    "KubeProxyConfig",
    "ipvs-strict-arp:config.ipvs.strictARP",
    (value) => /^(?:t|true|1)$/i.test(String(value)),
  ),
];
