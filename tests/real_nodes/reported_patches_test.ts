// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// Settings that have broken nodes in public reports on GitHub, written as Talos patches.

import { canRunRealNodes } from "../support/lab_server.ts";
import { startRealCluster } from "./cluster.ts";
import { kubelet, sysctls } from "./patches.ts";
import { runTrials, type Trial } from "./trials.ts";

const CONTAINERD = {
  path: "/etc/cri/conf.d/20-customization.part",
  op: "create",
  permissions: 0o644,
  content: '[plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc.options]\n' +
    "SystemdCgroup = true\n",
};

function link(fields: string): string {
  return `machine: {network: {interfaces: [{interface: eth0, dhcp: true, ${fields}}]}}`;
}

/** Each is rolled back, unless it has another outcome. */
const REPORTS: Readonly<Record<string, Omit<Trial, "outcome"> & Partial<Trial>>> = {
  "kubernetes-retired/contrib#1940": {
    name: "kubelet-on-loopback",
    patch: kubelet("extraConfig: {address: 127.0.0.1}"),
  },
  "labring/sealos#1620": {
    name: "missing-resolv-conf",
    patch: kubelet("extraArgs: {resolv-conf: /run/systemd/resolve/resolv.conf}"),
  },
  "siderolabs/talos#12972": {
    name: "dead-mirror",
    patch: `{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: docker.io,
      endpoints: [{url: "http://docker-io.regproxy.invalid"}], skipFallback: true}`,
  },
  "siderolabs/talos#2261": {
    name: "unreachable-nameservers",
    patch: "machine: {network: {nameservers: [192.0.2.53, 192.0.2.54]}}",
  },
  "onedr0p/cluster-template#1311": {
    name: "wrong-gateway",
    patch: link("routes: [{network: 0.0.0.0/0, gateway: 10.5.0.200}]"),
  },
  "siderolabs/talos#9030": {
    name: "storage-address",
    patch: link("addresses: [10.0.50.11/24]"),
    scope: "one worker",
    risk: /node IP changes/,
    outcome: "held",
  },
  "kubeedge/kubeedge#2395": {
    name: "one-byte-logs",
    patch: kubelet('extraConfig: {containerLogMaxSize: "1"}'),
  },
  "siderolabs/talos#11432": {
    name: "fqdn-override",
    patch: kubelet("extraArgs: {hostname-override: worker-1.corp.example}"),
    scope: "one worker",
  },
  "cloudpilot-ai/karpenter-provider-gcp#220": {
    name: "reserved-disk",
    patch: kubelet("extraConfig: {kubeReserved: {ephemeral-storage: 76Gi}}"),
  },
  "containerd/containerd#4857": {
    name: "systemd-cgroup",
    patch: JSON.stringify({ machine: { files: [CONTAINERD] } }),
  },
  "ocp-power-automation/ocp4-upi-powervs#228": {
    name: "wildcard-search",
    patch: "machine: {network: {searchDomains: [wildcard.example]}}",
  },
  "hcloud-k8s/terraform-hcloud-kubernetes#450": {
    name: "mtu-mismatch",
    patch: link("mtu: 1300"),
    scope: "workers",
  },
  "kubernetes/kubernetes#87426": {
    name: "unfiltered-bridge",
    patch: sysctls({ "net.bridge.bridge-nf-call-iptables": "0" }),
  },
  "siderolabs/talos#1937": {
    name: "other-domain",
    patch: kubelet("extraConfig: {clusterDomain: corp.internal}"),
  },
};

const TRIALS = Object.values(REPORTS).map((trial): Trial => ({ outcome: "rolled back", ...trial }));

Deno.test({
  name: "patches from public reports stop at one machine and heal (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    await runTrials(t, await startRealCluster(cleanup), TRIALS);
  },
});
