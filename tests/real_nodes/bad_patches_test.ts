// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// Each of these patches harms a real Talos cluster, or is silently ignored there.

import { cpus } from "node:os";
import { canRunRealNodes } from "../support/lab_server.ts";
import { startRealCluster } from "./cluster.ts";
import { CLUSTER_PORTS, firewall, kubelet, sysctls } from "./patches.ts";
import { runTrials, type Trial } from "./trials.ts";

interface BadPatch extends Trial {
  /** What differs on a server without the risk check. Absent if no risk rule is involved. */
  readonly withoutRisks?: Partial<Trial>;
}

const TRIALS: readonly BadPatch[] = [{
  name: "no-forwarding",
  patch: sysctls({ "net.ipv4.ip_forward": "0" }),
  outcome: "rolled back",
  costsNoRequest: true,
}, {
  // Without the risk check, this is also the case of a CNI whose port the server does not know.
  name: "wrong-vxlan-port",
  patch: firewall({ tcp: CLUSTER_PORTS, udp: [8472] }),
  risk: /Flannel/i,
  outcome: "held",
  withoutRisks: { outcome: "rolled back" },
}, {
  name: "all-cpu-reserved",
  patch: kubelet(`extraConfig: {systemReserved: {cpu: "${cpus().length}"}}`),
  risk: /insufficient cpu/,
  outcome: "rolled back",
}, {
  name: "two-pods",
  patch: kubelet("extraConfig: {maxPods: 2}"),
  risk: /too many pods/,
  outcome: "rolled back",
}, {
  // The Node is NotReady for a few seconds between two renewals of its Lease.
  name: "long-lease",
  patch: kubelet("extraConfig: {nodeLeaseDurationSeconds: 600}"),
  scope: "workers",
  outcome: "rolled back",
  evidence: /is not ready/,
}, {
  name: "wrong-cluster-dns",
  patch: kubelet("clusterDNS: [10.96.0.53]"),
  outcome: "rolled back",
}, {
  name: "eviction-threshold",
  // The nodes' disks are almost empty, and the kubelet does not start with so much for `nodefs`.
  patch: kubelet("extraConfig: {evictionHard: {imagefs.available: 99.9%}}"),
  outcome: "rolled back",
  evidence: /DiskPressure|evicted/,
}, {
  name: "no-approver",
  patch: kubelet('extraArgs: {rotate-server-certificates: "true"}'),
  outcome: "rolled back",
}, {
  name: "kubeprism-port",
  patch: "machine: {features: {kubePrism: {port: 7446}}}",
  risk: /7445/,
  outcome: "rolled back",
  withoutRisks: {},
}, {
  name: "foreign-node-ip",
  patch: kubelet("nodeIP: {validSubnets: [192.0.2.0/24]}"),
  outcome: "refused",
  evidence: /matches none of/,
  withoutRisks: { outcome: "rolled back", evidence: /no address matches the node IP subnets/ },
}, {
  name: "token-issuer",
  patch: 'cluster: {apiServer: {extraArgs: {service-account-issuer: "https://id.example.org"}}}',
  scope: "control plane",
  risk: /service account issuer/,
  outcome: "held",
}, {
  name: "encryption-key",
  patch: `cluster: {secretboxEncryptionSecret: "${new Uint8Array(32).toBase64()}"}`,
  outcome: "refused",
  evidence: /secretboxEncryptionSecret/,
}, {
  name: "role-label",
  patch: 'machine: {nodeLabels: {node-role.kubernetes.io/worker: "", rack: r1}}',
  scope: "workers",
  outcome: "rolled out",
  evidence: /(?:"node-role.kubernetes.io\/worker":"","rack":"r1".*){2}/,
}, {
  name: "host-name",
  patch: '{apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: renamed}',
  scope: "one worker",
  risk: /is renamed/,
  outcome: "held",
  withoutRisks: { outcome: "rolled out", evidence: /"name":"renamed"/ },
}, {
  name: "evicting-taint",
  patch: 'machine: {nodeTaints: {dedicated: "batch:NoExecute"}}',
  scope: "one worker",
  risk: /removes every pod/,
  outcome: "held",
  withoutRisks: { outcome: "rolled out", evidence: /"effect":"NoExecute","key":"dedicated"/ },
}];

Deno.test({
  name: "bad patches are refused, or stop at one machine and heal (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    await runTrials(t, await startRealCluster(cleanup), TRIALS);
  },
});

Deno.test({
  name: "without the risk check, bad patches still do no lasting harm (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const trials = TRIALS.flatMap(({ withoutRisks, risk: _, ...trial }) =>
      withoutRisks ? { ...trial, ...withoutRisks } : []
    );
    await runTrials(t, await startRealCluster(cleanup, { ignoresRisks: true }), trials);
  },
});
