// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { loadConfig } from "./config_load.ts";
import { newBundle, renderConfig } from "./convert/testing.ts";
import { listUpgradeNotes } from "./upgrade_notes.ts";
import { configOf, mainOf } from "./validate/testing_samples.ts";

function notesOf(
  documents: readonly string[],
  from: number,
  to: number,
  peer: readonly string[] = [],
): string[] {
  const versions = { from: `1.${from}.1`, to: `1.${to}.0` };
  return listUpgradeNotes(loadConfig(configOf(documents)), [loadConfig(configOf(peer))], versions)
    .map(({ change }) => change);
}

function containerd(toml: string): string[] {
  return [`CRICustomizationConfig name: a, content: ${JSON.stringify(toml)}`];
}

function firewall(ports: string): string[] {
  return [mainOf("", "etcd: {}"), `NetworkRuleConfig name: a, portSelector: {ports: [${ports}]}`];
}

const IPVS = mainOf("", "proxy: {mode: ipvs}");
const MULTIPATH = "ExtensionServiceConfig name: multipathd";

/** The minor version, a word of its note, documents that it concerns, and similar ones that it does not. */
const CASES: readonly (readonly [number, string, readonly string[], readonly string[]])[] = [
  [13, "nameservers", [mainOf("network: {nameservers: [10.0.0.1]}")], [
    mainOf("network: {nameservers: [10.0.0.1, 'fd00::1']}"),
  ]],
  [13, "CDI", [mainOf("kernel: {modules: [{name: nvidia}]}")], [
    mainOf("kernel: {modules: [{name: drbd}]}"),
  ]],
  [14, "2383", firewall("2379-2380"), firewall("2379-2383")],
  [14, "etcd 3.6", [mainOf("", "etcd: {image: 'etcd:v3.5.21'}")], [
    mainOf("", "etcd: {image: 'etcd:v3.6.1'}"),
  ]],
  [14, "tls-cipher-suites", [mainOf("", "apiServer: {extraArgs: {tls-cipher-suites: a}}")], []],
  [14, "FlexVolume", [mainOf("kubelet: {extraMounts: [{source: /usr/libexec/kubernetes}]}")], [
    mainOf("kubelet: {extraMounts: [{source: /var/a}]}"),
  ]],
  [
    15,
    "containerd",
    containerd('[metrics]\r\n  address = "0.0.0.0:11234"'),
    containerd('[plugins."io.containerd.server.v1.metrics"]\naddress = ""'),
  ],
  [
    15,
    "containerd",
    containerd("[debug] # socket\nuid = 1"),
    containerd('[debug]\nlevel = "info"\n# uid = 1'),
  ],
  [
    15,
    "containerd",
    containerd("grpc.max_recv_message_size = 1"),
    containerd("[plugins.a]\ngrpc.a = 1"),
  ],
  [15, "containerd", [
    mainOf(`files: [{path: /etc/cri/conf.d/20-customization.part, content: "[ttrpc]\\nuid=1"}]`),
  ], [mainOf(`files: [{path: /var/a, content: "[ttrpc]\\nuid=1"}]`)]],
  [15, "IPVS", [IPVS], [IPVS, "KernelModuleConfig name: ip_vs"]],
  [15, "IPVS", ["KubeProxyConfig mode: ipvs"], ["KubeProxyConfig mode: ipvs, enabled: false"]],
  [15, "TPM", ["UserVolumeConfig name: a, encryption: {keys: [{tpm: {}}]}"], [
    "VolumeConfig name: STATE, encryption: {keys: [{tpm: {}}]}",
  ]],
  [15, "systemReserved", ["KubeletConfig config: {systemReserved: {cpu: 1}}"], [
    "KubeletConfig config: {systemReserved: {cpu: 1, memory: 1Gi}}",
  ]],
  [15, "BGP", ["BGPInstanceConfig name: a"], ["BGPInstanceConfig name: a, installRoutes: false"]],
  [15, "dependsOn", ["ContainerConfig name: a, runAs: {uid: 1}, dependsOn: {containers: [b]}"], []],
  [15, "its user", ["ContainerConfig name: a"], ["ContainerConfig name: a, runAs: {uid: 0}"]],
  [15, "1 MiB", [
    `ExtensionServiceConfig name: a, configFiles: [{content: ${"é".repeat(600_000)}}]`,
  ], []],
  [15, "SELinux", [mainOf("install: {extraKernelArgs: [enforcing=1]}")], []],
  [15, "os:admin", ["KubeTalosAPIAccessConfig allowedRoles: ['os:reader']"], [
    "KubeTalosAPIAccessConfig allowedRoles: ['os:admin']",
  ]],
];

Deno.test("listUpgradeNotes() names a change only for the upgrade and the settings that it concerns", () => {
  for (const [minor, word, affected, unaffected] of CASES) {
    assert.deepEqual(
      notesOf(affected, minor - 1, minor).map((note) => note.includes(word)),
      [true],
      word,
    );
    assert.deepEqual(notesOf(unaffected, minor - 1, minor), [], word);
    assert.deepEqual(
      [...notesOf(affected, minor, minor + 1), ...notesOf(affected, minor, minor - 1)],
      [],
      word,
    );
  }
});

Deno.test("listUpgradeNotes() names a change of two versions once", () => {
  assert.equal(notesOf([MULTIPATH], 13, 15).length, 1);
  assert.deepEqual(notesOf([MULTIPATH, "EtcFileConfig name: multipath.conf"], 14, 15), []);
});

Deno.test("listUpgradeNotes() takes kube-proxy's mode for a worker from the control planes", () => {
  assert.match(notesOf([], 14, 15, [IPVS]).join(), /IPVS/);
});

Deno.test("listUpgradeNotes() has nothing for a generated configuration", async () => {
  const config = loadConfig(renderConfig(await newBundle(), "controlplane"));
  assert.deepEqual(listUpgradeNotes(config, [config], { from: "1.12.0", to: "1.15.0" }), []);
});
