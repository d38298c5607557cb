// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The v1alpha1 fields that have the same meaning as a field of a document.
 *
 * @module
 */

import { pick, pickEntries, pickText } from "../validate/checks.ts";

/** Converts a value whose form differs. */
interface Codec {
  /** Returns `undefined` if no part of the value belongs into this field of the document. */
  toDocument(value: unknown): unknown;
  /** Returns `undefined` for a value that the v1alpha1 form cannot express. */
  toField(value: unknown): unknown;
}

/** A v1alpha1 field and the field that replaces it. */
export interface Move {
  readonly from: string;
  readonly kind: string;
  /** The path in the document. */
  readonly to: string;
  readonly codec: Codec;
}

const SAME: Codec = { toDocument: (value) => value, toField: (value) => value };
const NOT: Codec = { toDocument: (value) => value !== true, toField: (value) => value !== true };
const NUMBER_FLAG: Codec = { toDocument: Number, toField: String };
const BOOLEAN_FLAG: Codec = {
  toDocument: (value) => /^(?:t|true|1)$/i.test(String(value)),
  toField: String,
};
const NAME_SERVERS: Codec = {
  toDocument: (addresses) => [addresses].flat().map((address) => ({ address })),
  toField(value) {
    const servers = [value].flat();
    const isPlain = servers.flatMap((server) => pickEntries({ server }, "server"))
      .every(([field, text]) => field === "address" || !text || text === "Do53");
    return isPlain ? servers.map((server) => pickText(server, "address")) : undefined;
  },
};

/** One list of the v1alpha1 form has both NTP servers and PTP devices. */
function timeSources(areDevices: boolean): Codec {
  return {
    toDocument(value) {
      const own = [value].flat().filter((each) => String(each).startsWith("/dev/") === areDevices);
      return own.length === 0 ? undefined : own;
    },
    toField: (value) => value,
  };
}

/** A section whose v1alpha1 form lacks one field. */
function sectionWithout(field: string): Codec {
  return { ...SAME, toField: (value) => pick(value, field) === undefined ? value : undefined };
}

/** Fields as `name`, or as `name:newName`. */
function moves(section: string, kind: string, fields: string, codec = SAME): Move[] {
  return fields.split(" ").map((field) => {
    const [name = "", to = name] = field.split(":");
    return { from: `${section}.${name}`, kind, to, codec };
  });
}

const POD = "image extraArgs env resources";

/** The fields of `machine.kubelet` that configure the kubelet itself, not its node. */
const KUBELET_MOVES: readonly Move[] = [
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

/** The fields that Talos refuses next to their documents, and that are converted one to one. */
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
    NAME_SERVERS,
  ),
  ...moves("machine.features", "ResolverConfig", "hostDNS", sectionWithout("logLevel")),
  ...moves("machine.features.kubePrism", "KubePrismConfig", "port"),
  ...moves("cluster.apiServer", "KubeAPIServerConfig", `${POD} certSANs:certExtraSANs`),
  ...moves("cluster.controlPlane", "KubeAPIServerConfig", "localAPIServerPort:apiPort"),
  ...moves("cluster.apiServer", "KubeAuditPolicyConfig", "auditPolicy:configuration"),
  ...moves("cluster.controllerManager", "KubeControllerManagerConfig", POD),
  ...moves(
    "machine.controlPlane.controllerManager",
    "KubeControllerManagerConfig",
    "disabled:enabled",
    NOT,
  ),
  ...moves("cluster.scheduler", "KubeSchedulerConfig", `${POD} config`),
  ...moves("machine.controlPlane.scheduler", "KubeSchedulerConfig", "disabled:enabled", NOT),
  ...moves("cluster.coreDNS", "KubeCoreDNSConfig", "image"),
  ...moves("cluster.coreDNS", "KubeCoreDNSConfig", "disabled:enabled", NOT),
  ...moves("cluster.network", "KubeNetworkConfig", "dnsDomain podSubnets serviceSubnets"),
  ...moves(
    "cluster.network.cni.flannel",
    "KubeFlannelCNIConfig",
    "extraArgs kubeNetworkPoliciesEnabled",
  ),
  ...moves("cluster.proxy", "KubeProxyConfig", "image mode"),
  ...moves("cluster.proxy", "KubeProxyConfig", "disabled:enabled", NOT),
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
    BOOLEAN_FLAG,
  ),
  ...moves(
    "machine.features.kubernetesTalosAPIAccess",
    "KubeTalosAPIAccessConfig",
    "allowedRoles allowedKubernetesNamespaces",
  ),
  ...moves(
    "machine.network.kubespan",
    "KubeSpanConfig",
    "enabled advertiseKubernetesNetworks allowDownPeerBypass harvestExtraEndpoints mtu",
  ),
  ...moves(
    "machine.network.kubespan",
    "KubeSpanConfig",
    "filters",
    sectionWithout("peerEndpoints"),
  ),
  ...moves("cluster.etcd", "EtcdMemberConfig", "image extraArgs advertisedSubnets listenSubnets"),
  ...moves("machine.time", "TimeSyncConfig", "servers:ntp.servers", timeSources(false)),
  ...moves("machine.time", "TimeSyncConfig", "servers:ptp.devices", timeSources(true)),
  ...moves("machine.time", "TimeSyncConfig", "bootTimeout"),
  ...moves("machine.time", "TimeSyncConfig", "disabled:enabled", NOT),
];

/** The fields that Talos accepts next to their documents. They are converted only to v1alpha1. */
export const ADDITIVE_MOVES: readonly Move[] = [
  ...moves("machine", "SysctlConfig", "sysctls:params"),
  ...moves("machine", "SysfsConfig", "sysfs:params"),
  ...moves("machine.udev", "UdevRulesConfig", "rules"),
  ...moves("machine", "CRIBaseRuntimeSpecConfig", "baseRuntimeSpecOverrides:overrides"),
  ...moves(
    "cluster.controllerManager.extraArgs",
    "KubeNetworkConfig",
    "node-cidr-mask-size-ipv4:nodeCIDRMaskSizeIPv4 node-cidr-mask-size-ipv6:nodeCIDRMaskSizeIPv6",
    NUMBER_FLAG,
  ),
];

export const ADMISSION = "cluster.apiServer.admissionControl";
export const ADMISSION_KIND = "KubeAdmissionControlConfig";
export const CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane";

/** The kinds whose documents are items of a v1alpha1 list: its path, and the item's fields. */
export const LISTS: Readonly<Record<string, readonly [string, Readonly<Record<string, string>>]>> =
  {
    [ADMISSION_KIND]: [ADMISSION, { name: "name", configuration: "configuration" }],
    KernelModuleConfig: ["machine.kernel.modules", { name: "name", parameters: "parameters" }],
    KubeInlineManifestConfig: ["cluster.inlineManifests", { name: "name", manifest: "contents" }],
    SeccompProfileConfig: ["machine.seccompProfiles", { name: "name", profile: "value" }],
  };
