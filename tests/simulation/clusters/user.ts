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
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { Etcd } from "../world/etcd.ts";
import type { Site } from "./site.ts";

type SetResource = Resource<typeof MachineSet>;
type Node = Resource<typeof MachineSetNode>;

/** Performs one random user action. */
export async function act(site: Site): Promise<void> {
  const { state, chance } = site;
  const name = chance.happens(0.05) ? "two" : "one";
  const cluster = peekResource(state, Cluster, name);
  if (cluster === undefined) return await createCluster(site, name);
  const set = peekResource(
    state,
    MachineSet,
    `${name}-${chance.happens(0.75) ? "planes" : "workers"}`,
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
export async function patchCluster(site: Site, name: string): Promise<void> {
  site.note(`user patches ${name}`);
  await putResource(site.state, ConfigPatch, {
    id: name,
    spec: { data: String(site.chance.below(99)) },
    labels: { [LABEL_CLUSTER]: name },
  });
}

/** The nodes of a set that are not being removed. */
export function stayingIn({ state }: Site, { metadata: { id } }: SetResource): Node[] {
  return listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id }).filter(({ metadata }) =>
    metadata.phase === "running"
  );
}

function specOf(site: Site, id: string, hasClass: boolean) {
  const { chance } = site;
  const isPlanes = id.endsWith("planes");
  const machineCount = isPlanes ? chance.pick([1, 1, 2, 3, 3, 3, 5]) : chance.below(3);
  const allocationType = !isPlanes && chance.happens(0.15) ? 1 : 0;
  site.note(`user wants ${hasClass ? allocationType ? "all" : machineCount : "named"} in ${id}`);
  return {
    deleteStrategy: chance.below(2),
    ...(hasClass ? { machineAllocation: { name: "pool", machineCount, allocationType } } : {}),
  };
}

async function createCluster(site: Site, name: string): Promise<void> {
  const { state, chance } = site;
  site.etcds.set(name, new Etcd());
  await createResource(state, Cluster, name, { spec: { talosVersion: "1.12.11" } });
  for (
    const [kind, role] of [["planes", LABEL_CONTROL_PLANE_ROLE], [
      "workers",
      LABEL_WORKER_ROLE,
    ]] as const
  ) {
    const [id, hasClass] = [`${name}-${kind}`, chance.happens(0.7)];
    await createResource(state, MachineSet, id, {
      spec: specOf(site, id, hasClass),
      labels: { [LABEL_CLUSTER]: name, [role]: "" },
    });
    const set = peekResource(state, MachineSet, id);
    if (set !== undefined && !hasClass) await addNode(site, set);
  }
}

/** Starts the deletion of a cluster. */
export async function removeCluster(
  site: Site,
  { metadata }: Resource<typeof Cluster>,
): Promise<void> {
  site.note(`user removes ${metadata.id}`);
  const etcd = site.etcds.get(metadata.id);
  if (etcd !== undefined) etcd.isGivenUp = true;
  await site.state.teardown(metadata);
}

async function resize(site: Site, set: SetResource, hasClass: boolean): Promise<void> {
  await replaceResource(site.state, MachineSet, set, {
    spec: specOf(site, set.metadata.id, hasClass),
  });
}

async function addNode(site: Site, { metadata }: SetResource): Promise<void> {
  const { id } =
    site.machines.find(({ id, power }) =>
      power !== "lost" && peekResource(site.state, MachineSetNode, id) === undefined
    ) ?? site.addMachine();
  site.note(`user adds ${id} to ${metadata.id}`);
  await createResource(site.state, MachineSetNode, id, {
    spec: {},
    labels: { ...metadata.labels, [LABEL_MACHINE_SET]: metadata.id },
  });
}

/**
 * Removes a node. The last manually assigned control plane gets a successor first, to keep etcd.
 */
export async function removeNode(site: Site, { metadata }: Node): Promise<void> {
  const set = peekResource(site.state, MachineSet, metadata.labels[LABEL_MACHINE_SET] ?? "");
  const isNamed = set?.metadata.phase === "running" && isControlPlane(metadata) &&
    allocationOf(set) === undefined;
  if (isNamed && stayingIn(site, set).length === 1) await addNode(site, set);
  site.note(`user removes ${metadata.id}`);
  await site.state.teardown(metadata);
}

async function askReplacement(site: Site, node: Node, hasClass: boolean): Promise<void> {
  const successor = hasClass ? "" : site.addMachine().id;
  site.note(`user replaces ${node.metadata.id} by "${successor}"`);
  await replaceResource(site.state, MachineSetNode, node, {
    spec: {},
    annotations: { ...node.metadata.annotations, [ANNOTATION_REPLACE]: successor },
  });
}

/** Handles the cases that need a person: releases lost machines and adds missing ones. */
export async function resolveBlockers(site: Site): Promise<void> {
  const { state, machines } = site;
  const isFree = (id: string): boolean => peekResource(state, MachineSetNode, id) === undefined;
  const lost = machines.filter(({ power }) => power === "lost").map(({ id }) => id);
  for (const { id } of machines) {
    const node = peekResource(state, MachineSetNode, id);
    if (node === undefined) continue;
    const { phase, labels, annotations: { [ANNOTATION_REPLACE]: named, ...annotations } } =
      node.metadata;
    const reason =
      peekResource(state, MachineSetAllocation, labels[LABEL_MACHINE_SET] ?? "")?.spec.reason ?? "";
    if (phase === "running" && lost.includes(id)) await removeNode(site, node);
    else if (lost.includes(id) && peekResource(state, ClusterMachine, id) !== undefined) {
      site.note(`user releases ${id}`);
      await putResource(state, NodeForceDestroyRequest, { id, spec: {} });
    } else if (
      named !== undefined && (lost.includes(named) || reason.startsWith(`${id} waits for`))
    ) {
      site.note(`user keeps ${id}`);
      await replaceResource(state, MachineSetNode, node, { spec: {}, annotations });
    }
  }
  const isShort = listResources(state, MachineSetAllocation).some(({ spec }) => spec.missing > 0);
  if (isShort && !machines.some(({ id }) => isFree(id) && !lost.includes(id))) site.addMachine();
}
