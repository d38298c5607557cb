// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports the nodes that are down, or that the report does not cover. @module */

import { readPlacementNode } from "../../../adapters/kubernetes/placement_objects.ts";
import { type LiveCluster } from "../live_cluster.ts";
import {
  attemptCheck,
  type CheckLine,
  linesOf,
  notChecked,
  onEachNode,
  orPassed,
} from "../report.ts";

async function checkRegistered({ nodes, list }: LiveCluster): Promise<CheckLine[]> {
  const registered = (await list("/api/v1/nodes")).map(readPlacementNode);
  return onEachNode(registered, ({ name, isReady, isUnschedulable }) => [
    ...isReady ? [] : linesOf("serious", "NodeNotReady", "the Node is not Ready"),
    ...isUnschedulable ? linesOf("warning", "NodeCordoned", "the Node is cordoned") : [],
    ...nodes.some(({ nodename }) => nodename === name)
      ? []
      : [notChecked("Talos", "the node was not read")],
  ]);
}

export async function reportNodes(cluster: LiveCluster): Promise<readonly CheckLine[]> {
  return orPassed([
    ...cluster.failures.flatMap((failure) =>
      linesOf(
        "serious",
        "NodeUnreachable",
        failure,
        "Check the node's power, and its port 50000. The other results leave it out.",
      )
    ),
    ...onEachNode(
      cluster.nodes,
      ({ isRunning }) =>
        isRunning
          ? []
          : linesOf("warning", "NodeNotRunning", 'Talos is not in the stage "running"'),
    ),
    ...await attemptCheck("the readiness of Nodes", () => checkRegistered(cluster)),
  ], "every node answers and is Ready");
}
