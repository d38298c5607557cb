// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// Settings from public configurations, with the lab's addresses. They add up, as at a real site.

import { ok } from "node:assert/strict";
import { canRunRealNodes } from "../support/lab_server.ts";
import { startBusyWorkloads } from "./busy_workloads.ts";
import { startRealCluster } from "./cluster.ts";
import { CLUSTER_PORTS, firewall, kubelet, sysctls } from "./patches.ts";
import { runTrials, staysWithoutAlarm, type Trial } from "./trials.ts";

/** By the GitHub repository that uses or documents the setting. */
const SOURCES: Readonly<Record<string, readonly Omit<Trial, "outcome">[]>> = {
  "kristiandrucker/terraform-proxmox-talos": [
    {
      name: "zone-label",
      patch: "machine: {nodeLabels: {topology.kubernetes.io/zone: a}}",
      evidence: /zone":"a"/,
    },
    { name: "time-server", patch: "machine: {time: {servers: [time.example.org]}}" },
    { name: "member-names", patch: "machine: {features: {hostDNS: {resolveMemberNames: true}}}" },
  ],
  "onedr0p/cluster-template": [
    {
      name: "quic-buffers",
      patch: sysctls({ "net.core.rmem_max": "7500000", "net.core.wmem_max": "7500000" }),
    },
    { name: "arp-cache", patch: sysctls({ "net.ipv4.neigh.default.gc_thresh3": "16384" }) },
    { name: "node-subnet", patch: kubelet("nodeIP: {validSubnets: [10.5.0.0/24]}") },
    {
      name: "name-server",
      patch: "machine: {network: {disableSearchDomain: true, nameservers: [198.51.100.1]}}",
    },
    {
      name: "scheduler-metrics",
      patch: "cluster: {scheduler: {extraArgs: {bind-address: 0.0.0.0}}}",
      scope: "control plane",
    },
    {
      name: "aggregator-routing",
      patch: 'cluster: {apiServer: {extraArgs: {enable-aggregator-routing: "true"}}}',
      scope: "control plane",
    },
  ],
  "rdeberry-sms/talos-proxmox-tf": [
    { name: "listen-backlog", patch: sysctls({ "net.core.somaxconn": "65535" }), scope: "workers" },
    {
      name: "pool-flag",
      patch: kubelet("extraArgs: {node-labels: project.io/node-pool=worker}"),
      scope: "workers",
    },
    { name: "explicit-cluster-dns", patch: kubelet("clusterDNS: [10.96.0.10]"), scope: "workers" },
    {
      name: "host-entry",
      patch: "machine: {network: {extraHostEntries: [{ip: 10.5.0.1, aliases: [api.example.org]}]}}",
      scope: "workers",
    },
  ],
  // The guides and hack/test/patches of v1.11.0.
  "siderolabs/talos": [
    { name: "ingress-firewall", patch: firewall({ tcp: CLUSTER_PORTS, udp: [4789] }) },
    {
      name: "pull-through-cache",
      patch:
        'machine: {registries: {mirrors: {registry.k8s.io: {endpoints: ["http://cache.example.org"]}}}}',
    },
    {
      name: "static-pod",
      patch: `machine: {pods: [{apiVersion: v1, kind: Pod, metadata: {name: idle},
        spec: {containers: [{name: idle, image: busybox}]}}]}`,
      scope: "workers",
    },
    {
      name: "longhorn-mount",
      patch: kubelet(`extraMounts: [{type: bind, source: /var/lib/longhorn,
        destination: /var/lib/longhorn, options: [bind, rshared, rw]}]`),
      scope: "workers",
    },
    {
      name: "raid-module",
      patch: "machine: {kernel: {modules: [{name: dm_raid}]}}",
      scope: "workers",
    },
    {
      name: "environment",
      patch: "machine: {env: {GRPC_GO_LOG_SEVERITY_LEVEL: error}}",
      scope: "workers",
    },
    {
      name: "schedule-everywhere",
      patch: "cluster: {allowSchedulingOnControlPlanes: true}",
      scope: "control plane",
      evidence: /^(?!.*"NoSchedule")/,
    },
  ],
};

const TRIALS = Object.values(SOURCES).flat().map((trial): Trial => ({
  ...trial,
  outcome: "rolled out",
}));

Deno.test({
  name:
    "harmless patches roll out in a busy cluster with no alarm and nothing untested (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup);
    const workloads = cleanup.use(await startBusyWorkloads(cluster));
    await runTrials(t, cluster, TRIALS);
    await staysWithoutAlarm(cluster);
    const { updates, jobs, crashes } = await workloads.count();
    console.log(`meanwhile: ${updates} updates, ${jobs} Jobs, ${crashes} crashes`);
    ok(Math.min(updates, jobs, crashes) > 1, "the workloads were not busy");
  },
});
