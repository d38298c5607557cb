// SPDX-License-Identifier: AGPL-3.0-or-later

/** Takes a machine into its cluster, as its node of a machine set says. @module */

import { type Controller, defineController } from "../../cosi/controller.ts";
import { type FactsOf, type GatherOptions, one, parent } from "../../cosi/inputs.ts";
import { type Plan, wait } from "../../cosi/plan.ts";
import type { Reader } from "../../cosi/reader.ts";
import type { Resource } from "../../cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { NodeForceDestroyRequest } from "../../resources/cluster/node_force_destroy_request.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { leaveLimit, mayLeave, whyNoSuccessor } from "./delete_strategy.ts";
import type { TeardownPort } from "./teardown_port.ts";

const INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  machineSet: parent(MachineSet, LABEL_MACHINE_SET),
  machine: one(Machine),
  current: one(ClusterMachine),
  // A forced removal waits for nobody.
  forced: one(NodeForceDestroyRequest),
};

/** What taking a machine depends on besides its node. */
export interface ClusterMachineFacts extends FactsOf<typeof INPUTS> {
  /** For a node that is being removed: why its machine may not leave yet. */
  readonly obstacle: string | undefined;
}

/** How often a machine that waits to leave looks whether it may, in ms. */
const LOOK_AGAIN_MS = 5_000;

/** Creates the controller; the machine is given back before its node may be destroyed. */
export function clusterMachineController(
  { teardown }: { readonly teardown: TeardownPort },
): Controller {
  return defineController({
    name: "cluster.ClusterMachineController",
    primary: MachineSetNode,
    inputs: INPUTS,
    output: ClusterMachine,
    plansTeardown: true,
    gather: gatherOrder,
    plan: planClusterMachine,
    // A removal is forced once: the machine may come back into a cluster.
    finalize: ({ metadata: { id } }, { signal }) =>
      teardown.tearDown(NodeForceDestroyRequest, [id], { signal }),
  });
}

/** Whom of its set a node that is being removed has to wait for. */
async function gatherOrder(
  { metadata: { id, phase } }: Resource<typeof MachineSetNode>,
  reader: Reader<typeof MachineSetNode | typeof ClusterMachine>,
  { inputs: { machineSet, forced } }: GatherOptions<typeof INPUTS>,
): Promise<Pick<ClusterMachineFacts, "obstacle">> {
  if (phase === "running" || machineSet?.metadata.phase !== "running" || forced !== undefined) {
    return { obstacle: undefined };
  }
  const limit = leaveLimit(machineSet);
  const hasEtcd = LABEL_CONTROL_PLANE_ROLE in machineSet.metadata.labels;
  if (limit === undefined && !hasEtcd) return { obstacle: undefined };
  const options = { labels: { [LABEL_MACHINE_SET]: machineSet.metadata.id } };
  const [nodes, machines] = await Promise.all([
    reader.list(MachineSetNode, options),
    reader.list(ClusterMachine, options),
  ]);
  if (limit !== undefined && !mayLeave(id, limit, nodes, machines)) {
    return { obstacle: "other machines of the set leave first, as its delete strategy says" };
  }
  return { obstacle: hasEtcd ? whyNoSuccessor(id, nodes, machines) : undefined };
}

/** Decides whether the machine belongs to the cluster. */
export function planClusterMachine(
  node: Resource<typeof MachineSetNode>,
  { cluster, machineSet, machine, current, obstacle }: ClusterMachineFacts,
): Plan<typeof ClusterMachine> {
  if (obstacle !== undefined) return wait(obstacle, { retryAfterMs: LOOK_AGAIN_MS });
  if (node.metadata.phase !== "running") return { kind: "destroy", reason: "the node is removed" };
  const { labels } = node.metadata;
  if (cluster === undefined) return wait(`cluster "${labels[LABEL_CLUSTER] ?? ""}" does not exist`);
  if (machineSet === undefined) {
    return wait(`machine set "${labels[LABEL_MACHINE_SET] ?? ""}" does not exist`);
  }
  if (current === undefined) {
    if (cluster.metadata.phase !== "running") return wait("the cluster is being removed");
    if (machineSet.metadata.phase !== "running") return wait("the machine set is being removed");
    if (machine === undefined) return wait("the machine has not joined");
  }
  const role = LABEL_CONTROL_PLANE_ROLE in machineSet.metadata.labels
    ? LABEL_CONTROL_PLANE_ROLE
    : LABEL_WORKER_ROLE;
  return {
    kind: "write",
    spec: { kubernetesVersion: cluster.spec.kubernetesVersion },
    labels: {
      [LABEL_CLUSTER]: cluster.metadata.id,
      [LABEL_MACHINE_SET]: machineSet.metadata.id,
      [role]: "",
    },
  };
}
