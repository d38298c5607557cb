// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * When each field of Talos's configuration takes effect, and how a rollout tests a change of it.
 *
 * A line names a document kind, or a section of the v1alpha1 document, and some of its fields. A
 * nested field has the effect of its parent. `Kind/NAME` overrides the effect for one document.
 * A v1alpha1 field that `convert/normalize.ts` moves into a document has the effect of that document.
 * Every change is tested with pods on one machine first, unless its effect is inert.
 *
 * @module
 */

import type { Effect } from "./effect.ts";

const ROUTING: Effect = { timing: "nextUse", isTried: true, probes: ["time", "pull"] };

/** The effect of a field or a document that this table does not know. */
export const UNKNOWN_EFFECT: Effect = { timing: "nextUse", probes: ["time", "pull"] };

/** The effect of a document or a field of a newer Talos. It may change the network, or the boot. */
export const NEWER_TALOS_EFFECT: Effect = {
  ...UNKNOWN_EFFECT,
  isTried: true,
  canaryReboot: "always",
  isRebootUnknown: true,
};

/** The effect of the host entries that the server keeps for a worker's control planes. */
export const CONTROL_PLANE_ENTRIES_EFFECT: Effect = { timing: "nextUse", isInert: true };

/** The effect of the endpoint that names these entries. KubePrism keeps its open connections. */
export const WORKER_ENDPOINT_EFFECT: Effect = { timing: "nextUse", isInert: true };

const LINK = "name up mtu addresses routes multicast";
const CONTROL_PLANE_POD = "extraArgs env resources";

/** Each effect with its fields. */
export const EFFECTS: readonly (readonly [Effect, string])[] = [
  [
    { timing: "immediately", isInert: true, impact: "none" },
    `
v1alpha1: version persist
machine: logging
cluster: adminKubeconfig
EventSinkConfig: endpoint
KmsgLogConfig: name url extraTags
KubeNodeConfig: labels annotations`,
  ],
  // Talos issues a new certificate for its API.
  [{ timing: "immediately", isInert: true, impact: "talosApi" }, "machine: certSANs"],
  [
    { timing: "immediately", isInert: true, impact: "none", isOffByDefault: true },
    "SecurityProfileConfig: ignoreCtrlAltDelete",
  ],
  // Since 1.14 the kubelet's own configuration lists the taints.
  [
    { timing: "immediately", isInert: true, restartsKubeletSince14: true },
    "KubeNodeConfig: taints",
  ],
  // Pods lose the API between the steps of a CA rotation, so the rotation decides when to test.
  [{ timing: "immediately", isInert: true }, "machine: ca acceptedCAs"],
  [
    { timing: "serviceRestart", isInert: true },
    `
cluster: ca acceptedCAs
KubeAPIServerCAConfig: issuingCA acceptedCAs`,
  ],
  [
    { timing: "serviceRestart", isVersion: true },
    `
KubeAPIServerConfig: image
KubeControllerManagerConfig: image
KubeProxyConfig: image
KubeSchedulerConfig: image
KubeletConfig: image`,
  ],
  [
    { timing: "immediately" },
    `
machine: token sysfs
machine.features: rbac apidCheckExtKeyUsage trustdCheckExtKeyUsage nodeAddressSortAlgorithm
cluster: id secret clusterName discovery extraManifests extraManifestHeaders
cluster: inlineManifests
cluster.network: cni
cluster.proxy: extraArgs
DiscoveryIdentityConfig: clusterID clusterSecret
DiscoveryServiceConfig: name endpoint
KubeCoreDNSConfig: enabled image
KubeExternalManifestConfig: name headers url
KubeFlannelCNIConfig: backendType backendPort backendMTU backendExtraConfig resources extraArgs
KubeFlannelCNIConfig: kubeNetworkPoliciesEnabled kubeNetworkPoliciesArgs healthzPort
KubeInlineManifestConfig: name manifest
KubePrismConfig: port tlsServerName readinessCheck
StaticEndpointsConfig: addresses hostnames
KubeProxyConfig: enabled mode config extraArgs resources
KubeTalosAPIAccessConfig: allowedRoles allowedKubernetesNamespaces
EtcFileConfig: name mode contents
OOMConfig: triggerExpression cgroupRankingExpression strictCgroupClassOrdering sampleInterval
SysfsConfig: params
WatchdogTimerConfig: device timeout
ExistingVolumeConfig: name discovery mount trim scrub
ExternalVolumeConfig: name filesystemType mount
FilesystemScrubConfig: interval
FilesystemTrimConfig: interval chunkSize chunkDelay minLength
DiskSMARTConfig: interval
InlineDataVolumeConfig: name secret files
StoragePoolConfig: name volume
ContentLibraryConfig: name backing
CPUScalingConfig: name selector governor energyPerformancePreference minFrequencyKhz maxFrequencyKhz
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
EthernetConfig: name features rings channels wakeOnLan selector flowControl
HCloudVIPConfig: name link apiToken
Layer2VIPConfig: name link`,
  ],
  [
    { timing: "immediately", isTried: true, sparesTalosApi: true },
    `
HTTPProbeConfig: name interval failureThreshold url timeout
KubeSpanEndpointsConfig: extraAnnouncedEndpoints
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
machine.network: interfaces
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
MacVLANConfig: ${LINK} mode parent hardwareAddr
RoutingRuleConfig: name src dst table action iifName oifName fwMark fwMask
VLANConfig: ${LINK} vlanID vlanMode parent
VRFConfig: ${LINK} hardwareAddr links table
VXLANConfig: ${LINK} id local group parent port learning hardwareAddr
VethConfig: ${LINK} peer
WireguardConfig: ${LINK} privateKey listenPort firewallMark peers`,
  ],
  [
    { ...ROUTING, sparesTalosApi: true },
    `
machine.network: extraHostEntries
ResolverConfig: nameservers searchDomains hostDNS
StaticHostConfig: name hostnames`,
  ],
  // The firewall admits established connections and the tunnel.
  [
    { timing: "nextUse", isTried: true },
    `
NetworkDefaultActionConfig: ingress
NetworkLinkIngressConfig: name destinationAddresses
NetworkRuleConfig: name portSelector ingress`,
  ],
  // After a boot, etcd and the kubelet wait for the first answer of a time server.
  [
    { timing: "nextUse", probes: ["time"] },
    "TimeSyncConfig: enabled bootTimeout ntp ptp",
  ],
  [
    { timing: "nextUse", probes: ["pull"] },
    `
machine.registries: mirrors
machine.registries.config: tls
machine.features: imageCache
CRIBaseRuntimeSpecConfig: overrides
CRICustomizationConfig: name content
ImageCacheConfig: local
ImageVerificationConfig: rules
RegistryMirrorConfig: name endpoints skipFallback
RegistryTLSConfig: name clientIdentity ca insecureSkipVerify`,
  ],
  // Talos restarts containerd, which labels only the pods that it starts from then on.
  [
    { timing: "nextUse", isOffByDefault: true },
    "SecurityProfileConfig: selinuxCategories",
  ],
  // The name under which Talos reads `20-customization.part` of `machine.files`.
  [
    { timing: "nextUse", probes: ["pull"], reboot: "before14" },
    "CRICustomizationConfig/customization: content",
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
SeccompProfileConfig: name profile
KubeCredentialProviderConfig: configuration configFiles
KubeNetworkConfig: podSubnets serviceSubnets nodeCIDRMaskSizeIPv4 nodeCIDRMaskSizeIPv6`,
  ],
  [
    { timing: "nextUse" },
    `
KubeNetworkConfig: dnsDomain
KubeletConfig: clusterDNS defaultRuntimeSeccompProfileEnabled`,
  ],
  [{ timing: "nextUse", reboot: "since14" }, "machine: baseRuntimeSpecOverrides"],

  [
    { timing: "serviceRestart" },
    `
machine: pods
machine.kubelet: disableManifestsDirectory
cluster: controlPlane token aescbcEncryptionSecret secretboxEncryptionSecret
cluster: aggregatorCA serviceAccount externalCloudProvider
cluster.apiServer: extraVolumes authorizationConfig
cluster.controllerManager: extraVolumes
cluster.scheduler: extraVolumes
ContainerConfig: name image entrypoint args workingDir runAs environment mounts security network
ContainerConfig: resources dependsOn devices lifecycle
VirtualMachineConfig: name powerState cpu memory firmware disks console networking guest
VirtualMachineConfig: video
WorkloadResourceConfig: reserved kubepods taloscontainers virtualMachines
ExtensionServiceConfig: name configFiles environment
KubeAPIServerConfig: ${CONTROL_PLANE_POD} apiPort certExtraSANs startupProbes
KubeAdmissionControlConfig: name configuration
KubeAggregatorCAConfig: issuingCA acceptedCAs
KubeAuditPolicyConfig: configuration
KubeAuthenticationConfig: configuration
KubeAuthenticationWebhookConfig: kubeconfig version cacheTTL
KubeAuthorizerConfig: name type webhook kubeconfig
KubeClusterConfig: clusterName endpoint
KubeControllerManagerConfig: ${CONTROL_PLANE_POD} enabled
KubeEtcdEncryptionConfig: config
KubeNodeConfig: skipNodeRegistration registerWithFQDN nodeIP
KubeSchedulerConfig: ${CONTROL_PLANE_POD} enabled config
KubeServiceAccountConfig: issuer accepted
KubeStaticPodConfig: name pod`,
  ],
  // The host name is also the name of the etcd member.
  [{ timing: "serviceRestart", restartsEtcdSince15: true }, "HostnameConfig: auto hostname"],
  [
    { timing: "serviceRestart", impact: "kubelet" },
    `
machine.kubelet: extraMounts
KubeletConfig: config extraArgs`,
  ],

  [
    { timing: "nextGuestStart", isUntested: true },
    `
VirtualMachineConfig: profile
VirtualMachineProfileConfig: name machine cpu timers`,
  ],

  // Only where services write their logs.
  [{ timing: "nextBoot", isInert: true }, "v1alpha1: debug"],
  [{ timing: "nextBoot", reboot: "since14" }, "machine: type disks systemDiskEncryption"],
  // These can configure containerd and its proxy.
  [
    { timing: "nextBoot", reboot: "since14", probes: ["pull"] },
    "machine: files env",
  ],
  [
    { timing: "nextBoot", reboot: "always", probes: ["pull"] },
    "EnvironmentConfig: variables",
  ],
  [
    { timing: "nextBoot", reboot: "always", isOffByDefault: true },
    "SecurityProfileConfig: workloadIsolation",
  ],
  [
    { timing: "nextBoot", reboot: "always" },
    "CPUPartitionConfig: init system podruntime kubepods taloscontainers virtualMachines",
  ],
  [
    { timing: "immediately", restartsEtcdSince15: true },
    `
cluster.etcd: ca
EtcdCAConfig: issuingCA acceptedCAs`,
  ],
  [
    { timing: "nextBoot", reboot: "always", restartsEtcdSince15: true },
    `
cluster.etcd: subnet
EtcdMemberConfig: image extraArgs advertisedSubnets listenSubnets`,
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
    { timing: "nextInstallation", isInert: true, impact: "none" },
    `
machine.install: disk diskSelector image wipe grubUseUKICmdline
UnattendedInstallConfig: reboot installer provisioning`,
  ],
  [
    { timing: "nextInstallation", isInert: true, isUntested: true },
    "machine.install: extraKernelArgs extensions bootloader legacyBIOSSupport",
  ],
  [
    { timing: "nextWipe", isInert: true, isUntested: true },
    `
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
