// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * When each field of Talos's configuration takes effect, and how a rollout tests a change of it.
 *
 * A line names a document kind, or a section of the v1alpha1 document, and some of its fields. A
 * nested field has the effect of its parent. `Kind/NAME` overrides the effect for one document.
 *
 * @module
 */

import type { ProbeKind } from "../../../lang/probe_kinds.ts";

/** When a changed value takes effect on a running machine of Talos 1.14. */
export type Timing =
  | "immediately"
  /** Running containers, open connections and a synchronized clock keep the old value. */
  | "nextUse"
  /** Talos restarts the service or the static pod by itself. */
  | "serviceRestart"
  | "nextBoot"
  | "nextInstallation";

/** What a change of a field does, and what a rollout does about it. */
export interface Effect {
  readonly timing: Timing;
  /** The change can cut the machine off from the server, so it is applied in try mode first. */
  readonly isTried?: true;
  readonly probes?: readonly ProbeKind[];
  /** Every machine is rebooted. `since14`: older versions of Talos reboot by themselves. */
  readonly reboot?: "always" | "since14";
  /**
   * Only a boot shows whether the change works, so a canary is rebooted: for any change, if an
   * earlier value is lost, if the document existed before and still does, or up to Talos 1.13.
   */
  readonly canaryReboot?: "always" | "ifReplaced" | "ifKept" | "before14";
  /** A wrong value does harm later, and no rollout can test it. Plans say so. */
  readonly isUntested?: true;
  /** `false` means the same as no value. */
  readonly isOffByDefault?: true;
  /** For a mapping: the keys that this matches have another effect. */
  readonly keys?: readonly [RegExp, Effect];
}

const ROUTING: Effect = {
  timing: "nextUse",
  isTried: true,
  probes: ["dns", "time", "pull", "connect"],
};

const LINK = "name up mtu addresses routes multicast";
const CONTROL_PLANE_POD = "image extraArgs env resources";

/** Each effect with its fields. */
export const EFFECTS: readonly (readonly [Effect, string])[] = [
  [
    { timing: "immediately" },
    `
v1alpha1: version persist
machine: ca acceptedCAs certSANs token sysfs logging nodeLabels nodeAnnotations nodeTaints
machine.features: rbac apidCheckExtKeyUsage kubernetesTalosAPIAccess kubePrism
machine.features: nodeAddressSortAlgorithm
cluster: id secret clusterName discovery proxy coreDNS extraManifests extraManifestHeaders
cluster: inlineManifests adminKubeconfig allowSchedulingOnMasters allowSchedulingOnControlPlanes
cluster.network: cni
cluster.etcd: ca
DiscoveryIdentityConfig: clusterID clusterSecret
DiscoveryServiceConfig: name endpoint
KubeCoreDNSConfig: enabled image
KubeExternalManifestConfig: name headers url
KubeFlannelCNIConfig: backendType backendPort backendMTU backendExtraConfig resources extraArgs
KubeFlannelCNIConfig: kubeNetworkPoliciesEnabled
KubeInlineManifestConfig: name manifest
KubeNodeConfig: labels annotations taints
KubePrismConfig: port tlsServerName
KubeProxyConfig: enabled image mode config extraArgs resources
KubeTalosAPIAccessConfig: allowedRoles allowedKubernetesNamespaces
EtcFileConfig: name mode contents
EventSinkConfig: endpoint
KmsgLogConfig: name url
OOMConfig: triggerExpression cgroupRankingExpression strictCgroupClassOrdering sampleInterval
SysfsConfig: params
WatchdogTimerConfig: device timeout
ExistingVolumeConfig: name discovery mount trim scrub
ExternalVolumeConfig: name filesystemType mount
FilesystemScrubConfig: interval
FilesystemTrimConfig: interval
LVMLogicalVolumeConfig: name type mirrors stripes provisioning
LVMVolumeGroupConfig: name provisioning
RAIDArrayConfig: name level metadata provisioning
RawVolumeConfig: name provisioning
SwapVolumeConfig: name provisioning
UserVolumeConfig: name provisioning mount trim scrub
VolumeConfig: name trim scrub
ZswapConfig: maxPoolPercent shrinkerEnabled`,
  ],
  // The buffer and queue sizes under `net.core` cut no connection.
  [
    { timing: "immediately", keys: [/^net[./](?!core[./])/, ROUTING] },
    `
machine: sysctls
SysctlConfig: params`,
  ],
  [
    { timing: "immediately", isTried: true },
    `
EthernetConfig: name features rings channels wakeOnLan
HCloudVIPConfig: name link apiToken
HTTPProbeConfig: name interval failureThreshold url timeout
KubeSpanEndpointsConfig: extraAnnouncedEndpoints
Layer2VIPConfig: name link
SideroLinkConfig: apiUrl uniqueToken
TCPProbeConfig: name interval failureThreshold endpoint timeout`,
  ],
  // Talos loads a module at once, but never unloads one.
  [
    { timing: "immediately", isTried: true, canaryReboot: "ifReplaced" },
    `
machine.kernel.modules: name
KernelModuleConfig: name`,
  ],
  // The order of the devices at boot can differ from that of a running machine.
  [
    { timing: "immediately", isTried: true, canaryReboot: "always" },
    "PCIDriverRebindConfig: name targetDriver",
  ],
  [{ timing: "immediately", canaryReboot: "always" }, "UdevRulesConfig: rules"],
  [{ timing: "immediately", reboot: "since14" }, "machine: udev"],

  [
    ROUTING,
    `
machine.network: interfaces kubespan
BGPInstanceConfig: name vrf localASN routerID routeSource advertise multipath maxPaths
BGPInstanceConfig: installRoutes importRoutes neighbors
BlackholeRouteConfig: name metric
BondConfig: ${LINK} hardwareAddr links bondMode miimon updelay downdelay useCarrier xmitHashPolicy
BondConfig: arpInterval arpIpTargets nsIp6Targets arpValidate arpAllTargets lacpRate failOverMac
BondConfig: adSelect adActorSysPrio adUserPortKey adLACPActive primary primaryReselect resendIGMP
BondConfig: minLinks lpInterval packetsPerSlave numPeerNotif tlbLogicalLb allSlavesActive
BondConfig: peerNotifDelay missedMax
BridgeConfig: ${LINK} hardwareAddr links stp vlan
DHCPv4Config: name routeMetric ignoreHostname ignoreRoutes clientIdentifier duidRaw
DHCPv6Config: name routeMetric ignoreHostname clientIdentifier duidRaw
DummyLinkConfig: ${LINK} hardwareAddr
KubeSpanConfig: enabled advertiseKubernetesNetworks allowDownPeerBypass harvestExtraEndpoints mtu
KubeSpanConfig: filters
LinkAliasConfig: name selector
LinkConfig: ${LINK}
RoutingRuleConfig: name src dst table action iifName oifName fwMark fwMask
VLANConfig: ${LINK} vlanID vlanMode parent
VRFConfig: ${LINK} hardwareAddr links table
VethConfig: ${LINK} peer
WireguardConfig: ${LINK} privateKey listenPort firewallMark peers`,
  ],
  // The firewall admits established connections and the tunnel.
  [
    { timing: "nextUse", isTried: true, probes: ["connect"] },
    `
NetworkDefaultActionConfig: ingress
NetworkRuleConfig: name portSelector ingress`,
  ],
  [
    { timing: "nextUse", isTried: true, probes: ["dns", "time", "pull"] },
    `
machine.network: nameservers searchDomains disableSearchDomain extraHostEntries
ResolverConfig: nameservers searchDomains hostDNS
StaticHostConfig: name hostnames`,
  ],
  [{ timing: "nextUse", probes: ["dns", "pull"] }, "machine.features: hostDNS"],
  // After a boot, etcd and the kubelet wait for the first answer of a time server.
  [
    { timing: "nextUse", probes: ["time"] },
    `
machine: time
TimeSyncConfig: enabled bootTimeout ntp ptp`,
  ],
  [
    { timing: "nextUse", probes: ["pull"] },
    `
machine.registries: mirrors
machine.registries.config: tls
machine.features: imageCache
ImageCacheConfig: local
ImageVerificationConfig: rules
RegistryMirrorConfig: name endpoints skipFallback
RegistryTLSConfig: name clientIdentity ca insecureSkipVerify`,
  ],
  // containerd reads credentials when it starts, and only Talos 1.14 restarts it.
  [
    { timing: "nextUse", probes: ["pull"], canaryReboot: "before14" },
    `
machine.registries.config: auth
RegistryAuthConfig: name username password auth identityToken`,
  ],
  // The machine may need the CA to join after a boot.
  [
    { timing: "nextUse", probes: ["pull"], canaryReboot: "ifReplaced" },
    "TrustedRootsConfig: name certificates",
  ],
  [
    { timing: "nextUse", isUntested: true },
    `
machine: seccompProfiles
machine.kubelet: clusterDNS credentialProviderConfig
cluster.network: dnsDomain podSubnets serviceSubnets
KubeCredentialProviderConfig: configuration
KubeNetworkConfig: dnsDomain podSubnets serviceSubnets nodeCIDRMaskSizeIPv4 nodeCIDRMaskSizeIPv6
KubeletConfig: clusterDNS`,
  ],
  [
    { timing: "nextUse", probes: ["container"] },
    `
machine.kubelet: defaultRuntimeSeccompProfileEnabled
KubeletConfig: defaultRuntimeSeccompProfileEnabled`,
  ],
  // containerd restarts, and the running containers stay.
  [
    { timing: "nextUse", probes: ["container", "pull"] },
    `
CRIBaseRuntimeSpecConfig: overrides
CRICustomizationConfig: name content`,
  ],
  [
    { timing: "nextUse", probes: ["container"], reboot: "since14" },
    "machine: baseRuntimeSpecOverrides",
  ],

  [
    { timing: "serviceRestart" },
    `
machine: controlPlane pods
machine.kubelet: image extraArgs extraMounts extraConfig registerWithFQDN nodeIP
machine.kubelet: skipNodeRegistration disableManifestsDirectory
machine.network: hostname
machine.features: stableHostname
cluster: controlPlane token aescbcEncryptionSecret secretboxEncryptionSecret ca acceptedCAs
cluster: aggregatorCA serviceAccount apiServer controllerManager scheduler externalCloudProvider
ContainerConfig: name image entrypoint args workingDir runAs environment mounts security network
ContainerConfig: resources dependsOn
ExtensionServiceConfig: name configFiles environment
HostnameConfig: auto hostname
KubeAPIServerCAConfig: issuingCA acceptedCAs
KubeAPIServerConfig: ${CONTROL_PLANE_POD} apiPort certExtraSANs startupProbes
KubeAdmissionControlConfig: name configuration
KubeAggregatorCAConfig: issuingCA acceptedCAs
KubeAuditPolicyConfig: configuration
KubeAuthenticationConfig: configuration
KubeAuthorizerConfig: name type webhook
KubeClusterConfig: clusterName endpoint
KubeControllerManagerConfig: ${CONTROL_PLANE_POD} enabled
KubeEtcdEncryptionConfig: config
KubeNodeConfig: skipNodeRegistration registerWithFQDN nodeIP
KubeSchedulerConfig: ${CONTROL_PLANE_POD} enabled config
KubeServiceAccountConfig: issuer accepted
KubeStaticPodConfig: name pod
KubeletConfig: image config extraArgs`,
  ],

  // Only where services write their logs.
  [{ timing: "nextBoot" }, "v1alpha1: debug"],
  [{ timing: "nextBoot", reboot: "since14" }, "machine: type disks systemDiskEncryption"],
  // These can configure containerd and its proxy.
  [
    { timing: "nextBoot", reboot: "since14", probes: ["container", "pull"] },
    "machine: files env",
  ],
  [
    { timing: "nextBoot", reboot: "always", probes: ["container", "pull"] },
    "EnvironmentConfig: variables",
  ],
  [
    { timing: "nextBoot", reboot: "always", probes: ["container"], isOffByDefault: true },
    "SecurityProfileConfig: workloadIsolation",
  ],
  // Talos never restarts etcd on apply.
  [
    { timing: "nextBoot", reboot: "always" },
    "cluster.etcd: image extraArgs subnet advertisedSubnets listenSubnets",
  ],
  [
    { timing: "nextBoot", isTried: true, canaryReboot: "always" },
    `
machine.kernel.modules: parameters
KernelModuleConfig: parameters`,
  ],
  // Talos synchronizes keys and mount options when it opens a volume.
  [
    { timing: "nextBoot", canaryReboot: "always" },
    `
machine.features: diskQuotaSupport
VolumeConfig: provisioning encryption mount`,
  ],
  [
    { timing: "nextBoot", canaryReboot: "ifKept" },
    `
RawVolumeConfig: encryption
SwapVolumeConfig: encryption
UserVolumeConfig: volumeType filesystem encryption`,
  ],

  // The server sets these for each installation and upgrade.
  [
    { timing: "nextInstallation" },
    `
machine.install: disk diskSelector image wipe grubUseUKICmdline
UnattendedInstallConfig: reboot installer provisioning`,
  ],
  [
    { timing: "nextInstallation", isUntested: true },
    `
machine.install: extraKernelArgs extensions bootloader legacyBIOSSupport
VolumeConfig: filesystem
VolumeConfig/EPHEMERAL: provisioning`,
  ],
];

/** The effects by path, such as `machine.kubelet.image` or `KubeletConfig.image`. */
export const EFFECT_OF_PATH: ReadonlyMap<string, Effect> = new Map(
  EFFECTS.flatMap(([effect, text]) => pathsOf(text).map((path) => [path, effect])),
);

/** The paths that the lines of one effect name. */
export function pathsOf(text: string): string[] {
  return text.trim().split("\n").flatMap((line) => {
    const [parent = "", fields = ""] = line.split(": ");
    return fields.split(" ").map((field) => parent === "v1alpha1" ? field : `${parent}.${field}`);
  });
}

/** The document kinds that configure only the network. */
export const NETWORK_KINDS: ReadonlySet<string> = new Set(
  [...EFFECT_OF_PATH].flatMap(([path, { isTried }]) =>
    isTried && !path.startsWith("machine.") ? path.replace(/\..*/, "") : []
  ),
);
