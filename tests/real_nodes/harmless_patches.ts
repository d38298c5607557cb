// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Settings from public configurations, with the lab's addresses. They add up, as at a real site.
 * The sources on GitHub are kristiandrucker/terraform-proxmox-talos, onedr0p/cluster-template,
 * rdeberry-sms/talos-proxmox-tf, and the guides of siderolabs/talos.
 *
 * @module
 */

import { INGRESS_PORTS } from "../support/applications/manifests.ts";
import type { Patch } from "./commands.ts";
import {
  ANYWHERE,
  defaultDeny,
  kubelet,
  NODE_SUBNET,
  rule,
  sysctls,
  VXLAN_RULE,
} from "./patches.ts";

/** These need no reboot. */
export const HARMLESS_PATCHES: readonly Patch[] = [{
  name: "labels",
  patch:
    'machine: {nodeLabels: {topology.kubernetes.io/zone: a, node-role.kubernetes.io/worker: ""}}',
}, {
  name: "sysctls",
  scope: "cluster",
  patch: sysctls({
    "net.core.rmem_max": "7500000",
    "net.core.somaxconn": "65535",
    "net.ipv4.neigh.default.gc_thresh3": "16384",
  }),
}, {
  name: "names-and-time",
  patch: `machine: {
    time: {servers: [time.example.org]},
    features: {hostDNS: {resolveMemberNames: true}},
    network: {disableSearchDomain: true, nameservers: [198.51.100.1],
      extraHostEntries: [{ip: 10.5.0.1, aliases: [api.example.org]}]}}`,
}, {
  name: "kubelet",
  patch: kubelet(`nodeIP: {validSubnets: [${NODE_SUBNET}]}, clusterDNS: [10.96.0.10],
    extraArgs: {node-labels: project.io/node-pool=worker},
    extraMounts: [{type: bind, source: /var/lib/longhorn, destination: /var/lib/longhorn,
      options: [bind, rshared, rw]}]`),
}, {
  name: "control-plane-flags",
  scope: "control plane",
  patch: `cluster: {scheduler: {extraArgs: {bind-address: 0.0.0.0}},
    apiServer: {extraArgs: {enable-aggregator-routing: "true"}}}`,
}, {
  name: "firewall",
  patch: defaultDeny(
    VXLAN_RULE,
    rule("tcp", [INGRESS_PORTS.tcp], ANYWHERE),
    rule("udp", [INGRESS_PORTS.udp], ANYWHERE),
  ),
}, {
  name: "mirror-and-static-pod",
  patch: `machine: {
    registries: {mirrors: {registry.k8s.io: {endpoints: ["http://cache.example.org"]}}},
    kernel: {modules: [{name: dm_raid}]},
    pods: [{apiVersion: v1, kind: Pod, metadata: {name: idle},
      spec: {containers: [{name: idle, image: busybox}]}}]}`,
}];
