// SPDX-License-Identifier: AGPL-3.0-or-later

/** Valid configurations for tests, which together have every kind of document. @module */

import { createCa } from "../secrets/pki.ts";

const CA = await createCa({ kind: "ecdsa-p256", organization: "test", nowMs: 1_700_000_000_000 });
const PAIR = JSON.stringify({ cert: CA.crt, key: CA.key });
const KEY = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=";
const SELECTOR = "diskSelector: {match: '!system_disk'}";
const ENCRYPTION = "{provider: luks2, keys: [{slot: 0, nodeID: {}}, {slot: 1, tpm: {}}]}";
const LINK = "addresses: [{address: 10.0.0.2/24}], routes: [{gateway: 10.0.0.1}]";
const USER_VOLUME = "UserVolumeConfig name: data, volumeType: directory";
const POOL = "StoragePoolConfig name: pool, volume: {name: data}";
const NETWORK = "KubeNetworkConfig dnsDomain: cluster.local, podSubnets: [10.244.0.0/16], " +
  "serviceSubnets: [10.96.0.0/12]";
const KUBELET = "KubeletConfig image: 'kubelet:v1.35.0'";
const KUBECONFIG = JSON.stringify(
  "{current-context: a, contexts: [{name: a, context: {cluster: b}}], " +
    "clusters: [{name: b, cluster: {server: 'https://b'}}]}",
);

/** The `v1alpha1` document of a control plane, with further fields in its two sections. */
export function mainOf(machine = "", cluster = ""): string {
  const more = machine && `, ${machine}`;
  return `v1alpha1 version: v1alpha1, machine: {type: controlplane, ca: {crt: YQ==, key: YQ==}${more}}, ` +
    `cluster: {${cluster}}`;
}

/** The endpoint that Talos up to 1.13 requires in `cluster`. */
export const ENDPOINT = "controlPlane: {endpoint: 'https://cp:6443'}";

/**
 * A configuration from documents in short form: the kind, and then the entries of a flow mapping.
 * Without a `v1alpha1` document, it gets that of a control plane.
 */
export function configOf(documents: readonly string[]): string {
  const hasMain = documents.some((document) => document.startsWith("v1alpha1 "));
  return [...hasMain ? [] : [mainOf()], ...documents].map((document) => {
    const [, kind, entries] = /^(\w+) ?(.*)$/s.exec(document) ?? [];
    const header = kind === "v1alpha1" ? [] : ["apiVersion: v1alpha1", `kind: ${kind}`];
    return `{${[...header, ...entries ? [entries] : []].join(", ")}}\n`;
  }).join("---\n");
}

const MAIN_SAMPLES: readonly (readonly string[])[] = [
  [mainOf(
    "logging: {destinations: [{endpoint: 'udp://:1', format: json_lines}]}",
    "id: a, secret: b, discovery: {enabled: true, registries: {service: {endpoint: 'a:3000'}}}",
  )],
  [mainOf(
    "install: {disk: /dev/sda, extraKernelArgs: [a]}, time: {servers: [/dev/ptp0]}, " +
      "nodeLabels: {a: b}, nodeAnnotations: {a: b}, nodeTaints: {a: 'b:NoSchedule'}",
    ENDPOINT,
  )],
  [mainOf(
    "kubelet: {nodeIP: {validSubnets: [10.0.0.0/8]}, extraConfig: {maxPods: 1}}, " +
      "features: {hostDNS: {enabled: true, forwardKubeDNSToHost: true}, " +
      "kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ['os:reader']}}",
    `${ENDPOINT}, network: {dnsDomain: cluster.local, cni: {name: custom, urls: ['https://a/b']}}`,
  )],
  [mainOf(
    "network: {interfaces: [{interface: bond0, addresses: [10.0.0.2/24], vip: {ip: 10.0.0.9}, " +
      "bond: {interfaces: [eth0], mode: 802.3ad, lacpRate: fast, miimon: 100, updelay: 200}, " +
      "routes: [{network: 0.0.0.0/0, gateway: 10.0.0.1}], vlans: [{vlanId: 5}]}, " +
      "{deviceSelector: {driver: e1000}, dhcp: true}]}",
  )],
  [mainOf(
    `network: {interfaces: [{interface: wg0, wireguard: {privateKey: ${KEY}, peers: [{publicKey: ` +
      `${KEY}, endpoint: 'a:1', allowedIPs: [10.0.0.0/8]}]}}, {interface: br0, bridge: {interfaces: [a]}}], ` +
      "kubespan: {enabled: true, mtu: 1400, filters: {endpoints: [10.0.0.0/8]}}}",
    "id: a, secret: b, discovery: {enabled: true, registries: {service: {endpoint: 'https://a/'}}}",
  )],
  [mainOf(
    "disks: [{device: /dev/sdb, partitions: [{size: 1GB}, {mountpoint: /var/a}]}], " +
      `systemDiskEncryption: {state: ${ENCRYPTION}}, registries: {mirrors: {a: {endpoints: [b]}}}, ` +
      "logging: {destinations: [{endpoint: 'udp://a:1', format: json_lines}]}",
  )],
  [mainOf(
    "",
    `${ENDPOINT}, ca: {crt: YQ==, key: YQ==}, serviceAccount: {key: YQ==}, ` +
      "secretboxEncryptionSecret: a, etcd: {ca: {crt: YQ==, key: YQ==}, listenSubnets: [10.0.0.0/8]}, " +
      "apiServer: {authorizationConfig: [{type: Node, name: a}], resources: {limits: {cpu: 1}}}, " +
      "inlineManifests: [{name: a}], externalCloudProvider: {enabled: true, manifests: ['https://a']}",
  )],
  [`v1alpha1 machine: {type: worker, ca: {crt: YQ==}}, cluster: {${ENDPOINT}, ca: {crt: YQ==}}`],
];

/** Documents that are valid on their own, in the newest Talos. */
const SINGLE_SAMPLES: readonly string[] = [
  "BGPInstanceConfig name: a, localASN: 65001, neighbors: [{address: 10.0.0.1, holdTime: 9s, bfd: {}}, " +
  "{link: eth0}], importRoutes: [{bgpInstance: b, prefixes: [10.0.0.0/8]}]",
  "BlackholeRouteConfig name: 10.0.0.0/8",
  `BondConfig name: bond0, links: [eth0], bondMode: active-backup, ${LINK}`,
  `BridgeConfig name: br0, ${LINK}`,
  "CPUScalingConfig name: a, selector: {match: 'cpu.core_type == \"a\"'}, maxFrequencyKhz: 100",
  "CRIBaseRuntimeSpecConfig overrides: {process: {rlimits: [{type: RLIMIT_NOFILE, hard: 1024}]}}",
  "CRICustomizationConfig name: a, content: b",
  "ContainerConfig name: a, image: 'ghcr.io/a/b:v1', environment: [A=b], runAs: {uid: 1}, mounts: " +
  "[{tmpfs: {destination: /a}}, {hostPath: {source: /a, destination: /b, options: [ro]}}], " +
  "security: {capabilities: {add: [NET_RAW], drop: [ALL]}}, resources: {limits: {cpu: 1m}}",
  "ContainerConfig name: a, image: nginx, lifecycle: {healthCheck: {http: {port: 80, path: /}, " +
  "timeout: 5s}, restart: {policy: on-failure, maxRetries: 1}, dependsOn: {network: [addresses]}}",
  "DHCPv4Config name: eth0, clientIdentifier: duid, duidRaw: '00:01'",
  "DHCPv6Config name: eth0",
  "DiskSMARTConfig interval: 1h",
  `DummyLinkConfig name: a, ${LINK}`,
  "EnvironmentConfig variables: {A: b}",
  "EtcFileConfig name: nfsmount.conf, mode: 0o644, contents: a",
  "EthernetConfig name: eth0",
  "EventSinkConfig endpoint: 'a:1'",
  "ExistingVolumeConfig name: a, discovery: {volumeSelector: {match: 'volume.name == \"xfs\"'}}",
  "ExtensionServiceConfig name: a, configFiles: [{content: a, mountPath: /a}, {content: a, mountPath: /b}]",
  "ExternalVolumeConfig name: a, filesystemType: virtiofs, mount: {virtiofs: {tag: a}}",
  "ExternalVolumeConfig name: a, filesystemType: nfs, mount: {nfs: {server: a, path: /a, " +
  "version: '4.1', transport: tcp, connections: 2}}",
  "ExternalVolumeConfig name: a, filesystemType: nfs, mount: {nfs: {server: a, path: /a, " +
  "transport: udp, mountTransport: udp, locking: local}}",
  "FilesystemScrubConfig interval: 1h",
  "FilesystemTrimConfig interval: 1h",
  "HCloudVIPConfig name: 10.0.0.9, link: eth0, apiToken: a",
  "HTTPProbeConfig name: a, url: 'https://a/b'",
  "HostnameConfig hostname: a",
  "ImageCacheConfig local: {enabled: true}",
  "ImageVerificationConfig rules: [{image: '*', skip: true}, {image: 'a.io/*', keyless: {issuer: a, subject: b}}]",
  "InlineDataVolumeConfig name: a, files: {a: {contents: a}, b/c: {mode: 0o600}}",
  "KernelModuleConfig name: a",
  "KmsgLogConfig name: a, url: 'tcp://a:1'",
  "KubeAPIServerConfig image: 'kube-apiserver:v1.35.0', extraArgs: {a: b}",
  "KubeAdmissionControlConfig name: a, configuration: {a: b}",
  `KubeAggregatorCAConfig issuingCA: ${PAIR}`,
  "KubeAuditPolicyConfig configuration: {a: b}",
  "KubeAuthenticationConfig configuration: {a: b}",
  `KubeAuthenticationWebhookConfig kubeconfig: ${KUBECONFIG}`,
  "KubeAuthorizerConfig name: a, type: Webhook, webhook: {connectionInfo: {type: InClusterConfig}}",
  `KubeAuthorizerConfig name: a, type: Webhook, webhook: {timeout: 3s}, kubeconfig: ${KUBECONFIG}`,
  "KubeControllerManagerConfig image: 'a:v1.35.0', resources: {requests: {cpu: 1}}",
  "KubeCoreDNSConfig enabled: true",
  "KubeCredentialProviderConfig configuration: {a: b}, configFiles: [{name: a, content: b}]",
  "KubeExternalManifestConfig name: a, url: 'https://a/b'",
  "KubeFlannelCNIConfig backendType: vxlan, extraArgs: [--healthz-port=1]",
  "KubeInlineManifestConfig name: a, manifest: b",
  NETWORK,
  "KubeNodeConfig nodeIP: {validSubnets: [10.0.0.0/8]}, labels: {a: b}, taints: {a: NoSchedule}",
  "KubePrismConfig port: 7445",
  "KubeProxyConfig image: 'a:v1.35.0', mode: nftables",
  "KubeSchedulerConfig image: 'a:v1.35.0'",
  `KubeServiceAccountConfig issuer: {privateKey: ${
    JSON.stringify(CA.key)
  }, issuerURL: 'https://a'}`,
  "KubeSpanEndpointsConfig extraAnnouncedEndpoints: ['10.0.0.1:1']",
  "KubeStaticPodConfig name: a, pod: {a: b}",
  "KubeTalosAPIAccessConfig allowedRoles: ['os:reader']",
  "LVMLogicalVolumeConfig name: a, type: raid1, mirrors: 1, provisioning: {volumeGroup: a, maxSize: 2GB}",
  "LVMVolumeGroupConfig name: a, provisioning: {volumeSelector: {match: '!system_disk'}}",
  "Layer2VIPConfig name: 10.0.0.9, link: eth0",
  "LinkAliasConfig name: net0, selector: {match: 'glob(\"00:*\", mac(link.permanent_addr))'}",
  `LinkConfig name: eth0, ${LINK}`,
  "MacVLANConfig name: a, parent: eth0",
  "NetworkDefaultActionConfig ingress: block",
  "NetworkLinkIngressConfig name: eth0, destinationAddresses: [10.0.0.0/8]",
  "NetworkRuleConfig name: a, portSelector: {ports: [80, 90-99], protocol: tcp}, ingress: [{subnet: 10.0.0.0/8}]",
  "OOMConfig triggerExpression: 'memory_full_avg10 > 1.0', cgroupRankingExpression: '1.0'",
  "PCIDriverRebindConfig name: a, targetDriver: b",
  "RAIDArrayConfig name: a, level: raid1, provisioning: {volumeSelector: {match: 'true'}}",
  `RawVolumeConfig name: a, provisioning: {${SELECTOR}, minSize: 1GB}, encryption: ${ENCRYPTION}`,
  "RegistryAuthConfig name: a, username: b",
  "RegistryMirrorConfig name: a, endpoints: [{url: 'https://a'}]",
  `RegistryTLSConfig name: a, ca: ${JSON.stringify(CA.crt)}, clientIdentity: ${PAIR}`,
  "ResolverConfig nameservers: [{address: 10.0.0.1, protocol: DoT, tlsServerName: a}], hostDNS: {enabled: true}",
  "RoutingRuleConfig name: '1000', table: '100'",
  "SeccompProfileConfig name: a.json, profile: {defaultAction: SCMP_ACT_LOG, syscalls: [{names: [a]}]}",
  "SecurityProfileConfig workloadIsolation: true",
  "SideroLinkConfig apiUrl: 'https://a:1?jointoken=b'",
  "StaticEndpointsConfig addresses: [10.0.0.1], hostnames: [a]",
  "StaticHostConfig name: 10.0.0.1, hostnames: [a]",
  `SwapVolumeConfig name: a, provisioning: {${SELECTOR}, minSize: 1GB, maxSize: 2GB}`,
  "SysctlConfig params: {a: b}",
  "TCPProbeConfig name: a, endpoint: 'a:1'",
  "TimeSyncConfig ntp: {servers: [a], useNTS: true}",
  "TimeSyncConfig ptp: {devices: [/dev/ptp0]}",
  "TrustedRootsConfig name: a, certificates: b",
  "UdevRulesConfig rules: [a]",
  `UnattendedInstallConfig installer: {image: a}, provisioning: {${SELECTOR}}`,
  `UserVolumeConfig name: a, provisioning: {${SELECTOR}, maxSize: 50%}, filesystem: {type: xfs, xfs: {}}`,
  `UserVolumeConfig name: a, volumeType: disk, provisioning: {${SELECTOR}}, trim: {}, scrub: {}`,
  "UserVolumeConfig name: a, volumeType: tmpfs, provisioning: {maxSize: 1GB}, mount: {owner: 1}",
  "VLANConfig name: a, vlanID: 5, parent: eth0",
  "VRFConfig name: a, table: '100'",
  "VXLANConfig name: a, id: 1, parent: eth0, local: 10.0.0.1",
  "VethConfig name: a, peer: {name: b}",
  "VirtualMachineProfileConfig name: a, machine: q35, cpu: {mode: custom, model: a, features: [{name: a, policy: force}]}",
  `VolumeConfig name: STATE, encryption: ${ENCRYPTION}`,
  "VolumeConfig name: ETCD, provisioning: {minSize: 1GB}, mount: {secure: true}",
  "WatchdogTimerConfig device: /dev/watchdog0, timeout: 1m",
  `WireguardConfig name: wg0, privateKey: ${KEY}, peers: [{publicKey: ${KEY}}]`,
  "ZswapConfig maxPoolPercent: 20",
];

/** Documents that refer to each other, or that a rule compares. */
const JOINT_SAMPLES: readonly (readonly string[])[] = [
  [
    `KubeAPIServerCAConfig issuingCA: ${PAIR}`,
    "KubeClusterConfig clusterName: a, endpoint: 'https://a:6443'",
    "KubeEtcdEncryptionConfig config: {a: b}",
  ],
  [`EtcdCAConfig issuingCA: ${PAIR}`, "EtcdMemberConfig listenSubnets: ['!10.0.0.1']"],
  [
    "KubeSpanConfig enabled: true, filters: {endpoints: [10.0.0.0/8]}",
    "DiscoveryServiceConfig name: a, endpoint: 'https://a'",
    `DiscoveryIdentityConfig clusterID: a, clusterSecret: ${KEY}`,
  ],
  [
    "ContainerConfig name: a, image: nginx, dependsOn: {containers: [b]}, mounts: [{userVolume: {name: data, destination: /a}}]",
    "ContainerConfig name: b, image: nginx",
    USER_VOLUME,
  ],
  [
    "ContainerConfig name: a, image: nginx, devices: [{rawVolume: {name: a, destination: /dev/a}}], " +
    "security: {seccompProfile: {type: localhost, localhostProfile: a}}, " +
    "mounts: [{volume: {name: b, destination: /a, options: [ro]}}]",
    `RawVolumeConfig name: a, provisioning: {${SELECTOR}, minSize: 1GB}`,
    "SeccompProfileConfig name: a, profile: {defaultAction: a}",
    "InlineDataVolumeConfig name: b, files: {a: {contents: a}}",
  ],
  ["ContentLibraryConfig name: a, backing: {volume: data}", POOL, USER_VOLUME],
  [
    "VirtualMachineConfig name: a, powerState: running, cpu: {count: 1}, memory: {size: 1GB}, " +
    "firmware: {type: uefi}, disks: [{name: a, pool: pool, size: 1GB, provision: {blank: {}}}, {name: b, " +
    "type: cdrom, pool: pool, bootOrder: 1, provision: {fromImage: {library: a, file: b}}}], " +
    "guest: {cloudInit: {pool: pool, metaData: 'instance-id: a'}}",
    POOL,
    USER_VOLUME,
  ],
  [
    "VirtualMachineConfig name: a, powerState: stopped, cpu: {count: 2, slice: a, topology: {sockets: 1, " +
    "cores: 2, threads: 1, pinning: {vcpus: [{vcpu: 1, cpus: '2'}]}}}, memory: {size: 1GB, numa: " +
    "{nodes: '0'}}, firmware: {type: bios}, video: {vramMiB: 16}, networking: {interfaces: [{name: a, link: eth0}]}",
    "CPUPartitionConfig virtualMachines: {cpus: 0-3, slices: [{name: a, cpus: 2-3}]}",
  ],
  [
    "CPUPartitionConfig kubepods: {cpus: 0-3}",
    `${KUBELET}, config: {maxPods: 1}, extraArgs: {a: b}`,
    NETWORK,
  ],
  [
    "WorkloadResourceConfig reserved: {memory: 1GB}, kubepods: {memory: {limit: 50%}}, taloscontainers: {memory: {limit: 1GB}}",
    `${KUBELET}, config: {enforceNodeAllocatable: [pods]}, extraArgs: {a: b}`,
    NETWORK,
  ],
  [
    `${KUBELET}, config: {enforceNodeAllocatable: [system-reserved], systemReservedCgroup: /system}`,
    NETWORK,
  ],
  [
    "SysfsConfig params: {a: b}",
    "CPUScalingConfig name: a, selector: {match: 'true'}, governor: a",
  ],
];

/** All samples, as the documents of one configuration each. */
export const SAMPLES: readonly (readonly string[])[] = [
  ...MAIN_SAMPLES,
  ...SINGLE_SAMPLES.map((document) => [document]),
  ...JOINT_SAMPLES,
];
