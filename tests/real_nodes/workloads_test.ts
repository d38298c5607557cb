// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// These patches leave every node healthy, and harm only the cluster's own workloads.

import { totalmem } from "node:os";
import { canRunRealNodes } from "../support/lab_server.ts";
import { type RealCluster, startRealCluster } from "./cluster.ts";
import { CLUSTER_PORTS, firewall, kubelet } from "./patches.ts";
import { runTrials, type Trial } from "./trials.ts";

const [MIB, INGRESS_PORT] = [2 ** 20, 8443];
const TAINT = 'machine: {nodeTaints: {dedicated: "batch:NoSchedule"}}';
const OPEN = { tcp: CLUSTER_PORTS, udp: [4789] };

const TRIALS: readonly Trial[] = [{
  name: "taint-all-workers",
  patch: TAINT,
  scope: "workers",
  risk: /Deployment kube-system\/shop fits on no node \(untolerated taint dedicated/,
  outcome: "held",
}, {
  // Each worker keeps room for its replica, and for no second one.
  name: "no-room",
  patch: kubelet(
    `extraConfig: {systemReserved: {memory: ${Math.round(totalmem() / MIB) - 1_900}Mi}}`,
  ),
  scope: "workers",
  risk: /Deployment kube-system\/shop .* \(insufficient memory/,
  outcome: "held",
}, {
  name: "closed-ingress-port",
  patch: firewall(OPEN),
  scope: "workers",
  risk: /closes port 8443\/tcp of DaemonSet kube-system\/ingress/,
  outcome: "held",
}, {
  // The node's own pods are shut out, which fails a probe unless the risk is accepted.
  name: "ingress-without-pods",
  patch: `{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: ingress,
    portSelector: {protocol: tcp, ports: [${INGRESS_PORT}]}, ingress: [{subnet: 10.5.0.0/24}]}`,
  scope: "workers",
  risk: /restricts port 8443\/tcp of DaemonSet kube-system\/ingress to 10\.5\.0\.0\/24/,
  outcome: "rolled out",
}, {
  // The rule lacks the address of the canary, so it harms only from the second worker on.
  name: "overlay-without-canary",
  patch: `{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: overlay,
    portSelector: {protocol: udp, ports: [4789]},
    ingress: [{subnet: 10.5.0.1/32}, {subnet: 10.5.0.3/32}]}`,
  scope: "workers",
  risk: /Flannel/i,
  outcome: "rolled back",
  reaches: 2,
  evidence: /cannot reach a pod on/,
}, {
  name: "taint-one-worker",
  patch: TAINT,
  scope: "one worker",
  outcome: "rolled out",
  evidence: /"key":"dedicated"/,
}];

/** Starts an ingress on the host network of the workers, and two replicas that request memory. */
async function startWorkloads({ kubectl, eventually }: RealCluster): Promise<void> {
  const image = await kubectl([
    ...["get", "deployment/web", "--namespace=acceptance"],
    "--output=jsonpath={.spec.template.spec.containers[0].image}",
  ]);
  const server = `$s = IO::Socket::IP->new(LocalPort => ${INGRESS_PORT}, Listen => 64,
    ReuseAddr => 1) or die $@; $s->accept while 1`;
  const container = {
    name: "main",
    image,
    command: ["perl", "-MIO::Socket::IP", "-e", server],
    ports: [{ containerPort: INGRESS_PORT }],
    readinessProbe: { tcpSocket: { port: INGRESS_PORT }, periodSeconds: 2, timeoutSeconds: 5 },
  };
  const workload = (kind: string, name: string, spec: object, pod: object) => ({
    apiVersion: "apps/v1",
    kind,
    metadata: { name, namespace: "kube-system" },
    spec: {
      ...spec,
      selector: { matchLabels: { app: name } },
      template: {
        metadata: { labels: { app: name } },
        spec: { terminationGracePeriodSeconds: 1, ...pod },
      },
    },
  });
  const items = [
    workload("DaemonSet", "ingress", {}, { hostNetwork: true, containers: [container] }),
    workload("Deployment", "shop", { replicas: 2 }, {
      containers: [{ ...container, resources: { requests: { memory: "1Gi" } } }],
    }),
  ];
  await kubectl(
    ["apply", "--server-side", "--validate=false", "-f", "-"],
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
  for (const name of ["daemonset/ingress", "deployment/shop"]) {
    await eventually(
      `${name} is ready`,
      () => kubectl(["rollout", "status", "--namespace=kube-system", name, "--timeout=30s"]),
    );
  }
}

Deno.test({
  name: "patches that harm only workloads are named in the plan, or heal (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup);
    await startWorkloads(cluster);
    await runTrials(t, cluster, TRIALS);
  },
});
