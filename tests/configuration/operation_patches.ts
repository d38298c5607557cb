// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Realistic config patches, valid and invalid. Talos's library supplies the expected results.
 *
 * @module
 */

function document(kind: string, ...lines: readonly string[]): string {
  return ["apiVersion: v1alpha1", `kind: ${kind}`, ...lines, ""].join("\n");
}

const KEY = "KioqKioqKioqKioqKioqKioqKioqKioqKioqKioqKio=";
const LUKS = "{provider: luks2, keys: [{slot: 0, static: {passphrase: open-sesame}}]}";
const ON_NVME = `diskSelector: {match: "disk.transport == 'nvme'"}`;
const LINK = document("SideroLinkConfig", "apiUrl: https://join.example.org/?jointoken=hush");

/** Many of these have a document of their own in later contracts, and then clash with it. */
const SETTINGS = [
  ...[
    "network: {hostname: edge-7}",
    "network: {nameservers: [192.0.2.53], searchDomains: [example.org]}",
    "network: {kubespan: {enabled: true, mtu: 1380}}",
    "network: {interfaces: [{interface: eth1, addresses: [192.0.2.7/24], vip: {ip: 192.0.2.8}}]}",
    "time: {servers: [ntp.example.org]}",
    "nodeLabels: {rack: r7}, nodeAnnotations: {row: b}, nodeTaints: {gpu: 'true:NoSchedule'}",
    "kubelet: {extraArgs: {max-pods: '200'}, clusterDNS: [10.96.0.11]}",
    "kubelet: {nodeIP: {validSubnets: [192.0.2.0/24]}}",
    "install: {disk: /dev/vdb, wipe: true}",
    "install: {extraKernelArgs: [quiet]}",
    "install: {extensions: [{image: images.example.org/tools:1}]}",
    "sysctls: {vm.swappiness: '5'}, sysfs: {kernel.mm.ksm.run: '1'}",
    "kernel: {modules: [{name: nbd, parameters: [nbds_max=4]}]}",
    "features: {kubePrism: {enabled: true, port: 7446}}",
    "features: {hostDNS: {enabled: false, forwardKubeDNSToHost: true}}",
    "features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ['os:reader']}}",
    "registries: {mirrors: {images.example.org: {endpoints: ['https://cache.example.org']}}}",
    "logging: {destinations: [{endpoint: 'udp://192.0.2.9:514', format: json_lines}]}",
    "disks: [{device: /dev/vdc, partitions: [{mountpoint: /var/mnt/data, size: 5GB}]}]",
    'udev: {rules: [\'KERNEL=="vdc", MODE="0660"\']}',
    "certSANs: [], env: {}, kubelet: ~",
  ].map((text) => `machine: {${text}}`),
  ...[
    "allowSchedulingOnControlPlanes: true",
    "controlPlane: {endpoint: 'https://api.example.org:443/'}",
    "network: {cni: {name: none}}, proxy: {disabled: true}",
    "network: {podSubnets: [10.60.0.0/16], dnsDomain: edge.example.org}",
    "apiServer: {certSANs: [api.example.org], extraArgs: {v: '3'}}",
    "apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}}",
    "controllerManager: {extraArgs: {v: '2'}}, scheduler: {extraArgs: {v: '2'}}",
    "etcd: {advertisedSubnets: [192.0.2.0/24]}",
    "coreDNS: {disabled: true}",
    "discovery: {enabled: true, registries: {service: {endpoint: 'https://find.example.org/'}}}",
    "inlineManifests: [{name: a, contents: 'kind: Namespace'}]",
    "externalCloudProvider: {enabled: true, manifests: ['https://example.org/ccm.yaml']}",
  ].map((text) => `cluster: {${text}}`),
];

const DOCUMENTS = [
  document("HostnameConfig", "hostname: edge-7"),
  document("HostnameConfig", "hostname: edge-7", "auto: 'off'"),
  document("VolumeConfig", "name: EPHEMERAL", `provisioning: {${ON_NVME}, maxSize: 40GiB}`),
  document("UserVolumeConfig", "name: data", `provisioning: {${ON_NVME}, minSize: 1GB}`),
  document("LinkConfig", "name: eth1", "mtu: 9000", "addresses: [{address: 192.0.2.7/24}]"),
  document("TimeSyncConfig", "ntp: {servers: [ntp.example.org]}"),
  document("NetworkDefaultActionConfig", "ingress: block"),
  document("EventSinkConfig", "endpoint: '[2001:db8::1]:8090'"),
];

const SECRETS = [
  LINK,
  `machine: {systemDiskEncryption: {state: ${LUKS}, ephemeral: ${LUKS}}}`,
  document("VolumeConfig", "name: STATE", `encryption: ${LUKS}`),
  "machine: {registries: {config: {images.example.org: {auth: {username: u, password: hush}}}}}",
  document("RegistryAuthConfig", "name: images.example.org", "username: u", "password: hush"),
  `machine: {network: {interfaces: [{interface: wg0, wireguard: {privateKey: ${KEY}}}]}}`,
  document("WireguardConfig", "name: wg0", `privateKey: ${KEY}`),
  document("ExtensionServiceConfig", "name: agent", "environment: [TOKEN=hush]"),
  "machine: {files: [{path: /var/a, op: create, permissions: 0o600, content: hush}]}",
  "machine: {token: aaaaaa.bbbbbbbbbbbbbbbb}",
];

const DELETIONS = [
  "machine: {features: {$patch: delete}}",
  "machine: {install: {disk: {$patch: delete}}}",
  "machine: {features: {$patch: replace}}",
  "cluster: {apiServer: {admissionControl: [{name: PodSecurity, $patch: delete}]}}",
  document("HostnameConfig", "$patch: delete"),
  document("KmsgLogConfig", "name: absent", "$patch: delete"),
];

const MISTAKES = [
  "- machine\n- cluster\n",
  "machine: {type: [worker",
  "machine: {hostname: edge-7}",
  "machine: {type: leader}",
  "machine: {type: worker}",
  "version: v2",
  "machine: {kubelet: 7}",
  "machine: {nodeLabels: {'a b': c}}",
  "machine: {network: {interfaces: [{interface: eth1, addresses: [192.0.2.300/24]}]}}",
  "cluster: {network: {cni: {name: custom}}}",
  "cluster: {etcd: {advertisedSubnets: [everywhere]}}",
  "kind: HostnameConfig\nhostname: edge-7\n",
  document("HostnameConfig", "host: edge-7"),
  document("LinkConfig", "name: eth1", "addresses: [{address: here}]"),
  document("UserVolumeConfig", "name: data"),
  document("UserVolumeConfig", "name: data", `provisioning: {${ON_NVME}, minSize: plenty}`),
  `${LINK}---\n${LINK}`,
];

/** Patches that are merged. */
export const MERGED = [...SETTINGS, ...DOCUMENTS, ...SECRETS, ...DELETIONS, ...MISTAKES];

/** RFC 6902 patches. The key order of their result depends on the YAML writer. */
export const JSON_PATCHES = [
  // Talos reads a text without content as an empty list of operations.
  "",
  "---\n",
  "# nothing yet\n",
  '[{"op": "add", "path": "/machine/certSANs/-", "value": "edge.example.org"}]',
  "- {op: replace, path: /machine/install/disk, value: /dev/vdb}\n- {op: remove, path: /debug}\n",
  "- {op: remove, path: /machine/absent}\n",
  "- {op: add, path: /machine/colour, value: blue}\n",
  '[{"op": "add", "path": ',
];
