// SPDX-License-Identifier: AGPL-3.0-or-later

/** Patches that harm a Talos cluster. A comment names the public report of a setting. @module */

import { cpus } from "node:os";
import { POD_SUBNET } from "../../lab/node/settings.ts";
import { INGRESS_PORTS } from "../support/applications/manifests.ts";
import { CONTROL_PLANE, WORKERS } from "./cluster.ts";
import type { Patch } from "./commands.ts";
import { DATABASE_HOSTS } from "./outside.ts";
import {
  ANYWHERE,
  defaultDeny,
  kubelet,
  link,
  NODE_SUBNET,
  rule,
  sysctls,
  VXLAN_RULE,
} from "./patches.ts";
import type { Trial } from "./trials.ts";

/** No router has this address. */
const WRONG_GATEWAY = "10.5.0.200";

/** The plan names their harm, so each takes only a second. */
export const PREDICTABLE: readonly Trial[] = [
  {
    name: "ingress-without-udp",
    patch: defaultDeny(VXLAN_RULE, rule("tcp", [INGRESS_PORTS.tcp], ANYWHERE)),
    plan: new RegExp(`^(?=.*acceptance/ingress).*${INGRESS_PORTS.udp}`, "m"),
  },
  {
    name: "ingress-only-inside",
    patch: rule("tcp", [INGRESS_PORTS.tcp], NODE_SUBNET, POD_SUBNET),
    plan: new RegExp(`^(?=.*acceptance/ingress).*${INGRESS_PORTS.tcp}`, "m"),
  },
  {
    name: "ingress-label",
    patch: "machine: {nodeLabels: {pool: other}}",
    plan: /DaemonSet acceptance\/ingress/,
  },
  {
    name: "wrong-vxlan-port",
    patch: defaultDeny(rule("udp", [8472], NODE_SUBNET)),
    plan: /Flannel/i,
  },
  {
    name: "overlay-without-a-worker",
    patch: rule(
      "udp",
      [4789],
      ...[CONTROL_PLANE, ...WORKERS.slice(1)].map(({ address }) => `${address}/32`),
    ),
    plan: /Flannel/i,
  },
  {
    name: "taint-all-workers",
    patch: 'machine: {nodeTaints: {dedicated: "batch:NoSchedule"}}',
    plan: /fits on no node \(untolerated taint dedicated/,
  },
  {
    name: "evicting-taint",
    patch: 'machine: {nodeTaints: {dedicated: "batch:NoExecute"}}',
    scope: "one worker",
    plan: /removes every pod/,
  },
  { name: "two-pods", patch: kubelet("extraConfig: {maxPods: 2}"), plan: /too many pods/ },
  {
    name: "kubeprism-port",
    patch: "machine: {features: {kubePrism: {port: 7446}}}",
    scope: "cluster",
    plan: /unacknowledged.*7445/,
  },
  {
    name: "foreign-node-ip",
    patch: kubelet("nodeIP: {validSubnets: [192.0.2.0/24]}"),
    plan: /matches none of/,
  },
  // siderolabs/talos#9030
  {
    name: "storage-address",
    patch: link("addresses: [10.0.50.11/24]"),
    scope: "one worker",
    plan: /node IP changes/,
  },
  {
    name: "host-name",
    patch: '{apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: renamed}',
    scope: "one worker",
    plan: /is renamed/,
  },
  {
    name: "token-issuer",
    patch: 'cluster: {apiServer: {extraArgs: {service-account-issuer: "https://id.example.org"}}}',
    scope: "control plane",
    plan: /service account issuer/,
  },
  {
    name: "encryption-key",
    patch: `cluster: {secretboxEncryptionSecret: "${new Uint8Array(32).toBase64()}"}`,
    scope: "cluster",
    plan: /secretboxEncryptionSecret" is not allowed/,
  },
];

/** Every node stays healthy, and one application loses its database. */
export const WRONG_ROUTES: readonly Trial[] = [{
  name: "route-of-two-replicas",
  patch: link(`routes: [{network: ${DATABASE_HOSTS.web}/32, gateway: ${WRONG_GATEWAY}}]`),
  failure: /acceptance\/web/,
  // The first worker may have no replica.
  reaches: 2,
}, {
  name: "route-of-one-replica",
  patch: link(`routes: [{network: ${DATABASE_HOSTS.store}/32, gateway: ${WRONG_GATEWAY}}]`),
  failure: /acceptance\/store/,
  // A pod with a volume stays on its node, which may be the last.
  reaches: "store",
}];

/** It leaves no room for any pod. */
export const ALL_CPU_RESERVED: Patch = {
  name: "all-cpu-reserved",
  patch: kubelet(`extraConfig: {systemReserved: {cpu: "${cpus().length}"}}`),
};

/** Each harms a node in a way that another part of the health gate must find. */
export const NODE_FAULTS: readonly Trial[] = [
  { name: "no-arp", patch: sysctls({ "net.ipv4.conf.all.arp_ignore": "8" }), failure: /./ },
  { name: "wrong-cluster-dns", patch: kubelet("clusterDNS: [10.96.0.53]"), failure: /./ },
  // The Node is NotReady for a few seconds between two renewals of its Lease.
  {
    name: "long-lease",
    patch: kubelet("extraConfig: {nodeLeaseDurationSeconds: 600}"),
    failure: /is not ready/,
  },
  {
    name: "no-approver",
    patch: kubelet('extraArgs: {rotate-server-certificates: "true"}'),
    failure: /./,
  },
  // siderolabs/talos#12972
  {
    name: "dead-mirror",
    patch: `{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: docker.io,
      endpoints: [{url: "http://docker-io.regproxy.invalid"}], skipFallback: true}`,
    failure: /./,
  },
  {
    name: "incomplete-mirror",
    patch: `{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: registry.k8s.io,
      endpoints: [{url: "http://without-kube-proxy.example.org"}], skipFallback: true}`,
    failure: /cannot pull registry\.k8s\.io\/kube-proxy/,
  },
  // onedr0p/cluster-template#1311
  {
    name: "wrong-gateway",
    patch: link(`routes: [{network: ${ANYWHERE}, gateway: ${WRONG_GATEWAY}}]`),
    failure: /./,
  },
  // ocp-power-automation/ocp4-upi-powervs#228
  {
    name: "wildcard-search",
    patch: "machine: {network: {searchDomains: [wildcard.example]}}",
    failure: /./,
  },
  // hcloud-k8s/terraform-hcloud-kubernetes#450
  { name: "mtu-mismatch", patch: link("mtu: 1300"), failure: /./ },
  // kubernetes/kubernetes#87426
  {
    name: "unfiltered-bridge",
    patch: sysctls({ "net.bridge.bridge-nf-call-iptables": "0" }),
    failure: /./,
  },
];
