// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports the nodes that are down or unhealthy, or that the report does not cover. @module */

import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { readPlacementNode } from "../../../adapters/kubernetes/placement_objects.ts";
import { readPressure } from "../../../adapters/kubernetes/objects.ts";
import { whyReportedUnready } from "../../../controllers/clusters/machine_health.ts";
import {
  diagnosticFaults,
  pressureFaults,
} from "../../../controllers/safety/evidence/machine_faults.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { type LiveCluster, type LiveNode } from "../live_cluster.ts";
import {
  attemptCheck,
  type CheckLine,
  lineOf,
  lineOfReason,
  linesOf,
  notChecked,
  onEachNode,
  orPassed,
} from "../report.ts";

async function checkRegistered({ nodes, list }: LiveCluster): Promise<CheckLine[]> {
  const registered = (await list("/api/v1/nodes")).map((object) => (
    { ...readPlacementNode(object), pressure: readPressure(object) }
  ));
  return onEachNode(registered, ({ name, isReady, isUnschedulable, pressure }) => [
    ...isReady ? [] : linesOf("serious", "NodeNotReady", "the Node is not Ready"),
    ...pressureFaults(pressure).map(({ reason }) => lineOfReason("serious", reason)),
    ...isUnschedulable ? linesOf("warning", "NodeCordoned", "the Node is cordoned") : [],
    ...nodes.some(({ nodename }) => nodename === name)
      ? []
      : [notChecked("Talos", "the node was not read")],
  ]);
}

function checkReadiness({ status }: LiveNode): CheckLine[] {
  const reason = whyReportedUnready(status);
  if (reason === undefined) return [];
  return [
    reason.code === MachineReason.MachineNotReady.code
      ? lineOfReason("serious", MachineReason.MachineUnhealthy(reason.message))
      : lineOf("serious", reason, 'If this lasts, read "talosctl dmesg" and "talosctl services".'),
  ];
}

/** It comes first, because the advice for an unhealthy node would destroy etcd's last copy. */
function checkQuorum({ leaderless = [], isSelection }: LiveCluster): CheckLine[] {
  if (leaderless.length === 0) return [];
  const lost = isSelection ? "may have lost" : "has lost";
  return linesOf(
    "serious",
    EtcdReason.EtcdQuorumLost.code,
    `etcd ${lost} its quorum: it runs without a leader on ${leaderless.join(", ")}`,
    "Bring back the other control planes, or the network between them. Keep every one that still runs: it has the data.",
  );
}

function checkTalos(node: LiveNode, { leaderless = [] }: LiveCluster): CheckLine[] {
  const reasons = [
    ...node.failedVolumes.map(({ id, error }) => LastingReason.VolumeFailed(id, error)),
    ...diagnosticFaults(node.diagnostics).map(({ reason }) => reason),
  ];
  return [
    ...reasons.map((reason) => lineOfReason("serious", reason)),
    ...leaderless.includes(node.name) ? [] : checkReadiness(node),
  ];
}

function checkApiServers({ refusing, hasApi, isSelection }: LiveCluster): CheckLine[] {
  if (refusing.length === 0) return [];
  const { KubernetesAPIDown, KubernetesAPINotReady } = ClusterReason;
  return linesOf(
    "serious",
    hasApi || isSelection ? KubernetesAPINotReady.code : KubernetesAPIDown.code,
    `kube-apiserver refuses connections at ${refusing.join(", ")}`,
    'Find its container with "talosctl containers -k", and read its log. If it runs, pass a --kubeconfig with an address that this host can reach.',
  );
}

export async function reportNodes(cluster: LiveCluster): Promise<readonly CheckLine[]> {
  return orPassed([
    ...checkQuorum(cluster),
    ...cluster.failures.flatMap((failure) =>
      linesOf(
        "serious",
        "NodeUnreachable",
        failure,
        "Check the node's power, and its port 50000. The other results leave it out.",
      )
    ),
    ...onEachNode(cluster.nodes, (node) => checkTalos(node, cluster)),
    ...checkApiServers(cluster),
    ...await attemptCheck("the readiness of Nodes", () => checkRegistered(cluster)),
  ], "every node answers and is Ready");
}
