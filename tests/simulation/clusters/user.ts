// SPDX-License-Identifier: AGPL-3.0-or-later

/** Random user actions on simulated clusters, at any moment. @module */

import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  createResource,
  listResources,
  peekResource,
  putResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { approveWaits } from "../world/approvals.ts";
import { createCluster, createSet, LAYOUT, plugIn } from "../world/cluster.ts";
import type { RolloutSite } from "../world/site.ts";
import { CLUSTER, setOf } from "../world/world.ts";

/** The waits whose printed approval the user gives. */
const APPROVED_CODES = ["ChangeUntested", "DeletionProtected"];

type SetResource = Resource<typeof MachineSet>;
type Node = Resource<typeof MachineSetNode>;

/** Performs one random user action. */
export async function act(site: RolloutSite): Promise<void> {
  const { state, chance } = site.world;
  const name = chance.happens(0.05) ? "two" : CLUSTER;
  const cluster = peekResource(state, Cluster, name);
  if (cluster === undefined) return await addCluster(site, name);
  const set = peekResource(
    state,
    MachineSet,
    setOf(chance.happens(0.75), name),
  );
  if (cluster.metadata.phase !== "running" || set === undefined) return;
  if (chance.happens(0.04)) return await removeCluster(site, cluster);
  const nodes = stayingIn(site, set);
  const node = nodes[chance.below(nodes.length)];
  const hasClass = allocationOf(set) !== undefined;
  const action = chance.pick([
    "scale",
    "scale",
    "scale",
    "remove",
    "remove",
    "replace",
    "switch",
    "patch",
  ]);
  if (action === "patch") await patchCluster(site, name);
  else if (node === undefined || action === "scale") {
    await (hasClass ? resize(site, set, true) : addNode(site, set));
  } else if (action === "switch") await resize(site, set, !hasClass);
  else if (action === "remove") await removeNode(site, node);
  else await askReplacement(site, node, hasClass);
}

/** Changes the configuration of all machines, which reboot for it. */
export async function patchCluster(site: RolloutSite, name: string): Promise<void> {
  const patch = `machine: {udev: {rules: ["${1 + site.world.chance.below(99)}"]}}`;
  await site.user.patch(name, patch, { [LABEL_CLUSTER]: name });
}

/** The nodes of a set that are not being removed. */
export function stayingIn(
  { world: { state } }: RolloutSite,
  { metadata: { id } }: SetResource,
): Node[] {
  return listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id }).filter(({ metadata }) =>
    metadata.phase === "running"
  );
}

function specOf(site: RolloutSite, id: string, hasClass: boolean) {
  const { chance } = site.world;
  const isPlanes = id.endsWith("planes");
  const machineCount = isPlanes ? chance.pick([1, 1, 2, 3, 3, 3, 5]) : chance.below(3);
  const allocationType = !isPlanes && chance.happens(0.15) ? 1 : 0;
  site.world.command(
    `wants ${hasClass ? allocationType ? "all" : machineCount : "named"} in ${id}`,
  );
  return {
    deleteStrategy: chance.below(2),
    ...(hasClass ? { machineAllocation: { name: "pool", machineCount, allocationType } } : {}),
  };
}

async function addCluster(site: RolloutSite, name: string): Promise<void> {
  const { world } = site;
  world.command("creates", name);
  world.etcds.delete(name);
  await createCluster(site, name, LAYOUT);
  for (const isControlPlane of [true, false]) {
    const [id, hasClass] = [setOf(isControlPlane, name), world.chance.happens(0.7)];
    await createSet(site, name, isControlPlane, specOf(site, id, hasClass));
    if (!hasClass) await addNode(site, world.get(MachineSet, id));
  }
}

/** Starts the deletion of a cluster. */
export async function removeCluster(
  site: RolloutSite,
  { metadata }: Resource<typeof Cluster>,
): Promise<void> {
  site.world.command(`removes ${metadata.id}`);
  site.world.etcdIn(metadata.id).isGivenUp = true;
  await site.world.state.teardown(metadata);
}

async function resize(site: RolloutSite, set: SetResource, hasClass: boolean): Promise<void> {
  await replaceResource(site.world.state, MachineSet, set, {
    spec: specOf(site, set.metadata.id, hasClass),
  });
}

async function addNode(site: RolloutSite, { metadata }: SetResource): Promise<void> {
  const { id } =
    site.world.machines.find(({ id, isDead }) =>
      !isDead && peekResource(site.world.state, MachineSetNode, id) === undefined
    ) ?? plugIn(site.world);
  site.world.command(`adds ${id} to ${metadata.id}`);
  await createResource(site.world.state, MachineSetNode, id, {
    spec: {},
    labels: { ...metadata.labels, [LABEL_MACHINE_SET]: metadata.id },
  });
}

/**
 * Removes a node. The last manually assigned control plane gets a successor first, to keep etcd.
 */
export async function removeNode(site: RolloutSite, { metadata }: Node): Promise<void> {
  const set = peekResource(site.world.state, MachineSet, metadata.labels[LABEL_MACHINE_SET] ?? "");
  const isNamed = set?.metadata.phase === "running" && isControlPlane(metadata) &&
    allocationOf(set) === undefined;
  if (isNamed && stayingIn(site, set).length === 1) await addNode(site, set);
  site.world.command(`removes ${metadata.id}`);
  await site.world.state.teardown(metadata);
}

async function askReplacement(site: RolloutSite, node: Node, hasClass: boolean): Promise<void> {
  const successor = hasClass ? "" : plugIn(site.world).id;
  site.world.command(`replaces ${node.metadata.id} by "${successor}"`);
  await replaceResource(site.world.state, MachineSetNode, node, {
    spec: {},
    annotations: { ...node.metadata.annotations, [ANNOTATION_REPLACE]: successor },
  });
}

/** Handles the cases that need a person: releases lost machines, adds missing ones, and gives approvals. */
export async function resolveBlockers(site: RolloutSite): Promise<void> {
  const { state, machines } = site.world;
  const isFree = (id: string): boolean => peekResource(state, MachineSetNode, id) === undefined;
  const lost = machines.filter(({ isDead }) => isDead).map(({ id }) => id);
  for (const { id } of machines) {
    const node = peekResource(state, MachineSetNode, id);
    if (node === undefined) continue;
    const { phase, labels, annotations: { [ANNOTATION_REPLACE]: named, ...annotations } } =
      node.metadata;
    const reason =
      peekResource(state, MachineSetAllocation, labels[LABEL_MACHINE_SET] ?? "")?.spec.reason ?? "";
    // The reason may be older than a successor, which a cancellation would leave above the size.
    const lacksSuccessor = reason.startsWith(`${id} waits for`) &&
      site.list(MachineSetNode).every(({ metadata }) =>
        metadata.annotations[ANNOTATION_REPLACES] !== id
      );
    if (phase === "running" && lost.includes(id)) await removeNode(site, node);
    else if (lost.includes(id) && peekResource(state, ClusterMachine, id) !== undefined) {
      site.world.command(`releases ${id}`);
      await putResource(state, NodeForceDestroyRequest, { id, spec: {} });
    } else if (
      named !== undefined && (lost.includes(named) || lacksSuccessor)
    ) {
      site.world.command(`keeps ${id}`);
      await replaceResource(state, MachineSetNode, node, { spec: {}, annotations });
    }
  }
  await approveWaits(site, APPROVED_CODES);
  const isShort = listResources(state, MachineSetAllocation).some(({ spec }) => spec.missing > 0);
  if (isShort && !machines.some(({ id }) => isFree(id) && !lost.includes(id))) plugIn(site.world);
}
