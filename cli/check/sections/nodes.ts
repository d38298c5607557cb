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
import { CheckReason } from "../../../resources/reasons/check.ts";
import {
  attemptCheck,
  type CheckLine,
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
  const unhealthy = lineOfReason("serious", MachineReason.MachineUnhealthy(reason.message));
  const isInTransition = reason.code !== MachineReason.MachineNotReady.code;
  return [isInTransition ? { ...unhealthy, code: reason.code } : unhealthy];
}

/** It comes first, because the advice for an unhealthy node would destroy etcd's last copy. */
function checkQuorum({ leaderless = [], isSelection }: LiveCluster): CheckLine[] {
  if (leaderless.length === 0) return [];
  const lost = isSelection ? "may have lost" : "has lost";
  const message = `etcd ${lost} its quorum: it runs without a leader on ${leaderless.join(", ")}`;
  return [lineOfReason("serious", { code: EtcdReason.EtcdQuorumLost.code, message })];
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
  const { code } = hasApi || isSelection ? KubernetesAPINotReady : KubernetesAPIDown;
  const message = `kube-apiserver refuses connections at ${refusing.join(", ")}`;
  return [lineOfReason("serious", { code, message })];
}

export async function reportNodes(cluster: LiveCluster): Promise<readonly CheckLine[]> {
  return orPassed([
    ...checkQuorum(cluster),
    ...cluster.failures.flatMap((
      failure,
    ) => [lineOfReason("serious", CheckReason.NodeUnreachable(failure))]),
    ...onEachNode(cluster.nodes, (node) => checkTalos(node, cluster)),
    ...checkApiServers(cluster),
    ...await attemptCheck("the readiness of Nodes", () => checkRegistered(cluster)),
  ], "every node answers and is Ready");
}
