// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Configurations that the newest Talos refuses, and those on which its releases differ.
 *
 * @module
 */

import { ENDPOINT, mainOf, SAMPLES } from "./testing_samples.ts";

/** The documents of the first sample that has a text, with that text replaced. */
function changed(text: string, replacement: string): readonly string[] {
  const sample = SAMPLES.find((documents) => documents.some((each) => each.includes(text)));
  if (sample === undefined) throw new Error(`Cannot find a sample with "${text}"`);
  return sample.map((document) => document.replace(text, replacement));
}

function etcFile(name: string): string[] {
  return [`EtcFileConfig name: '${name}', mode: 0o644, contents: a`];
}

function mountPaths(...paths: readonly string[]): string[] {
  const files = paths.map((path) => `{content: a, mountPath: '${path}'}`);
  return [`ExtensionServiceConfig name: a, configFiles: [${files}]`];
}

/** Documents, with a part of the error for which the newest Talos refuses them. */
export const REFUSED: readonly (readonly [documents: readonly string[], error: string])[] = [
  [etcFile("/etc/nfsmount.conf"), "must be a local path"],
  [etcFile("kubernetes/audit.yaml"), "is managed by Talos"],
  [etcFile("nvme"), "is managed by Talos"],
  [mountPaths("/a", "/a"), "is duplicated"],
  [mountPaths("/a/b", "/a"), 'is under "/a"'],
  [changed("{link: eth0}", "{address: 10.0.0.1}"), "duplicate neighbor"],
  [changed("localASN: 65001", "localASN: 65001, vrf: a"), "bfd is not supported"],
  [changed("prefixes: [10.0.0.0/8]", "prefixes: [10.0.0.0/8, 10.1.0.0/16]"), "overlaps"],
  [changed("maxFrequencyKhz: 100", "maxFrequencyKhz: 1, minFrequencyKhz: 2"), "is greater than"],
  [changed("cpu.core_type", "cpu.type"), "selector is invalid"],
  [changed("hard: 1024", "hard: many"), "rlimits[0].hard must be an integer"],
  [["CRICustomizationConfig name: customization"], "is reserved"],
  [changed("'ghcr.io/a/b:v1'", "ghcr.io/A"), "invalid image reference"],
  [changed("endpoint: 'a:1'", "endpoint: '[a:b]:1'"), "peer endpoint"],
  [changed("timeout: 5s", "timeout: 11s"), "must not exceed the interval"],
  [changed("policy: on-failure", "policy: never"), "only supported with the on-failure policy"],
  [changed("containers: [b]", "containers: [c]"), "which is not configured"],
  [changed("containers: [b]", "containers: [{name: b, condition: succeeded}]"), "having succeeded"],
  [changed("b, image: nginx", "b, image: nginx, dependsOn: {containers: [a]}"), "a -> b -> a"],
  [changed("destination: /dev/a", "destination: /dev/null"), "reserved by the container runtime"],
  [changed("rawVolume: {name: a", "rawVolume: {name: c"), "no RawVolumeConfig declares"],
  [changed("localhostProfile: a", "localhostProfile: b"), "no SeccompProfileConfig declares"],
  [changed("/a, options: [ro]", "/a, options: [rw]"), "can't be mounted with the rw"],
  [changed("backing: {volume: data}", "backing: {volume: b}"), "must be a UserVolumeConfig"],
  [["DiskSMARTConfig interval: -1s"], "cannot be negative"],
  [["EthernetConfig name: a, flowControl: {}"], "flowControl must set"],
  [changed('volume.name == "xfs"', 'glob("*", volume.name)'), "selector is invalid"],
  [changed("transport: tcp", "transport: udp"), "NFSv4 transport must be tcp"],
  [changed("mountTransport: udp", "mountTransport: udp6"), "address family must match"],
  [["FilesystemTrimConfig chunkSize: 1KiB"], "chunk size cannot be less"],
  [changed("b/c: {mode", "a/c: {mode"), "both a file and a directory"],
  [changed("url: 'tcp://a:1'", "url: 'tcp://a:1', extraTags: {msg: a}"), "is reserved"],
  [changed("current-context: a", "current-context: c"), "not defined in contexts"],
  [
    changed("current-context: a", "users: [{user: {exec: {}}}], current-context: a"),
    '"exec" is not',
  ],
  [changed("configFiles: [{name: a", "configFiles: [{name: a/b"), "plain file name"],
  [
    changed("backendType: vxlan", "backendType: vxlan, healthzPort: 1"),
    "together with healthzPort",
  ],
  [changed("BEGIN CERTIFICATE-----\\n", "BEGIN CERTIFICATE-----\\nAAAA"), "certificate is invalid"],
  [["KubeNodeConfig annotations: {talos.dev/owned-labels: a}"], "is reserved"],
  [["EtcdMemberConfig"], "requires the EtcdCAConfig"],
  [[mainOf("", "etcd: {ca: {crt: YQ==}}"), "EtcdMemberConfig"], "already set in v1alpha1"],
  [[mainOf("baseRuntimeSpecOverrides: {a: b}"), "CRIBaseRuntimeSpecConfig"], "already set"],
  [["LinkConfig name: a, addresses: [{address: 'fd00::1/64', scope: link}]"], "for IPv6"],
  [["MacVLANConfig name: a, parent: b, mode: source"], "not supported yet"],
  [["VXLANConfig name: a, parent: b, id: 16777216"], "must not exceed"],
  [["NetworkLinkIngressConfig name: a, destinationAddresses: [10.0.0.1/8]"], "must be masked"],
  [["ResolverConfig hostDNS: {logLevel: info}"], "logLevel cannot be set"],
  [["SeccompProfileConfig name: a, profile: {a: b}"], "defaultAction is required"],
  [["StaticEndpointsConfig hostnames: [10.0.0.1]"], "should be listed in addresses"],
  [["SysctlConfig params: {'': a}"], "key cannot be empty"],
  [["SysfsConfig params: {'': a}"], "key cannot be empty"],
  [
    changed("SysfsConfig params: {a:", "SysfsConfig params: {devices.system.cpu.cpu0.cpufreq.a:"),
    "conflicts",
  ],
  [["UserVolumeConfig name: a, volumeType: tmpfs"], "maxSize is required"],
  [changed("mode: custom", "mode: host-model"), "only allowed with custom mode"],
  [changed("name: a, pool: pool", "name: a, pool: b"), "no StoragePoolConfig document"],
  [changed("type: cdrom", "type: cdrom, size: 1GB"), "size is not allowed on a cdrom"],
  [changed("'instance-id: a'", "'['"), "must be a YAML mapping"],
  [changed("cores: 2", "cores: 3"), "must equal cpu.count"],
  [changed("cpus: '2'", "cpus: '1'"), "outside its slice"],
  [changed("vramMiB: 16", "vramMiB: 17"), "power of two"],
  [changed("cpus: 2-3", "cpus: 2-4"), "must be a subset"],
  [changed("cpus: 2-3", "cpus: 2-3, exclusive: true"), "requires init to be bounded"],
  [changed("config: {maxPods: 1}, extraArgs: {a:", "extraArgs: {reserved_cpus:"), "reserved-cpus"],
  [changed("limit: 1GB", "limit: 51%"), "add up to 101%"],
  [
    changed("enforceNodeAllocatable: [pods]", "systemReserved: {memory: 1Gi}"),
    "systemReserved.memory",
  ],
];

/** Documents, the releases that refuse them, and releases that accept them. */
export const BY_RELEASE:
  readonly (readonly [documents: readonly string[], refusing: string, accepting: string])[] = [
    [
      [mainOf("time: {servers: [/dev/rtc0]}", ENDPOINT)],
      "1.13.11 1.14.3 1.15.0",
      "1.12.12 1.13.10 1.14.2",
    ],
    [["TimeSyncConfig ntp: {servers: [/dev/ptp0]}"], "1.14.3 1.14", "1.14.2"],
    [["TimeSyncConfig ptp: {devices: [ptp0]}"], "1.14.3", "1.14.2"],
    [mountPaths("/a/../b"), "1.15.0", "1.14.9"],
    [mountPaths("/a/"), "1.15.0", "1.14.9"],
    [["ExtensionServiceConfig name: Nut, environment: [A=b]"], "1.15.0", "1.14.9"],
    [["ContainerConfig name: a, image: ghcr.io/a"], "1.14.9", "1.15.0"],
    [["ContainerConfig name: a, image: 'https://ab'"], "1.15.0", "1.14.1"],
    [etcFile("a//b"), "1.14.8", "1.14.7"],
    [etcFile("iscsi/iscsid.conf"), "1.14.7", "1.14.8 1.15.0"],
    [changed("holdTime: 9s", "holdTime: 1s"), "1.15.0", "1.14.9"],
    [changed("type: InClusterConfig", "type: KubeConfigFile"), "1.15.0", "1.14.9"],
    [["KubeAuthorizerConfig name: A_b, type: Node"], "1.15.0", "1.14.9"],
    [
      ["KubeAPIServerConfig image: a, extraArgs: {authentication-token-webhook-version: v1}"],
      "1.15.0",
      "1.14.9",
    ],
    [changed("userVolume: {name: data", "userVolume: {name: b"), "1.15.0", "1.14.9"],
    [changed("Cgroup: /system", "Cgroup: /taloscontainers"), "1.15.0", "1.14.9"],
    [
      [
        "UserVolumeConfig name: a, volumeType: directory",
        "ExternalVolumeConfig name: a, filesystemType: virtiofs, mount: {virtiofs: {tag: a}}",
      ],
      "1.15.0",
      "1.14.9",
    ],
    [changed("}}, trim: {}", "}, grow: true}, trim: {}"), "1.14.9", "1.15.0"],
    [
      ["UserVolumeConfig name: a, volumeType: tmpfs, provisioning: {maxSize: 1GB}"],
      "1.14.9",
      "1.15.0",
    ],
    [changed('volume.name == "xfs"', "system_disk"), "1.14.9", "1.15.0"],
    [["KubeTalosAPIAccessConfig allowedRoles: ['os:content-library:reader']"], "1.14.9", "1.15.0"],
    [[mainOf("", "serviceAccount: {key: YQ==}")], "1.14.1", "1.14.0"],
    [[mainOf("kernel: {modules: [null]}")], "1.14.1", "1.14.0"],
    [[mainOf("", ENDPOINT), "HostnameConfig auto: 'off'"], "1.12.8 1.13.2", "1.12.9 1.13.3 1.14.0"],
    [[mainOf("features: {hostDNS: {forwardKubeDNSToHost: true}}", ENDPOINT)], "1.13.0", "1.12.12"],
    [[mainOf("", `${ENDPOINT}, ca: {crt: YQ==, key: YQ==}`)], "1.14.0", "1.13.14"],
    [
      [mainOf(
        "network: {kubespan: {enabled: true}}",
        `${ENDPOINT}, id: a, secret: b, discovery: {enabled: true, registries: {service: {disabled: true}}}`,
      )],
      "1.14.0",
      "1.13.14",
    ],
  ];
