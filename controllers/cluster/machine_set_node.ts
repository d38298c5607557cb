// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fills a machine set with machines of its class.
 *
 * A machine that was taken stays, whatever becomes of its labels: it is given up only when the set is
 * to have fewer. New ones are free, connected, in maintenance, match one of the selectors, and run a
 * version of Talos from which that of the cluster can be installed.
 *
 * @module
 */

import { type Controller, defineController } from "../../cosi/controller.ts";
import {
  every,
  type GatherOptions,
  lookup,
  many,
  parent,
  type ReaderOf,
  unread,
} from "../../cosi/inputs.ts";
import { type Desired, type PlanMany, wait } from "../../cosi/plan.ts";
import type { Reader } from "../../cosi/reader.ts";
import type { Resource } from "../../cosi/resource.ts";
import { parseSelector } from "../../cosi/state/label_selector.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_config_version.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { isControlPlane } from "../../resources/cluster/machine_set_rules.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineClass } from "../../resources/machine/machine_class.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { parseVersion } from "../../lang/version.ts";
import { clusterLockOf } from "../rollout/turn.ts";
import { allocationOf, sizeOf } from "./allocation.ts";

/** What filling a set depends on. */
export interface MachineSetNodeFacts {
  readonly cluster?: Resource<typeof Cluster> | undefined;
  /** Absent for a class that does not exist. */
  readonly machineClass: Resource<typeof MachineClass> | undefined;
  /** The nodes that this controller made for the set. */
  readonly nodes: readonly Resource<typeof MachineSetNode>[];
  /** Machines that may be taken, by ID; read only where the set lacks some. */
  readonly free: readonly string[];
  /** Of its machines, those that are connected; read only where the set has too many. */
  readonly connected: ReadonlySet<string>;
}

/** How often a set that lacks machines looks for new ones, in ms. */
const LOOK_AGAIN_MS = 5_000;

const INPUTS = {
  // A set whose machines users name needs neither list.
  classes: unread(every(MachineClass)),
  ofSet: unread(many(MachineSetNode, LABEL_MACHINE_SET)),
  version: parent(ClusterConfigVersion, LABEL_CLUSTER),
  cluster: parent(Cluster, LABEL_CLUSTER),
  candidates: lookup(MachineStatus, Link, MachineRequest),
};

/** Creates the controller. */
export function machineSetNodeController(): Controller {
  return defineController({
    name: "cluster.MachineSetNodeController",
    primary: MachineSet,
    inputs: INPUTS,
    outputs: MachineSetNode,
    primaryLabel: LABEL_MACHINE_SET,
    // Two sets must not choose the same machine.
    concurrency: 1,
    gather: gatherMachineSetNodeFacts,
    plan: planMachineSetNodes,
  });
}

async function gatherMachineSetNodeFacts(
  set: Resource<typeof MachineSet>,
  reader: ReaderOf<typeof INPUTS>,
  { inputs }: GatherOptions<typeof INPUTS>,
): Promise<MachineSetNodeFacts> {
  const allocation = allocationOf(set);
  if (allocation === undefined) {
    return { machineClass: undefined, nodes: [], free: [], connected: new Set() };
  }
  const machineClass = await reader.find(MachineClass, allocation.name);
  const ofSet = await reader.list(MachineSetNode, {
    labels: { [LABEL_MACHINE_SET]: set.metadata.id },
  });
  const nodes = ofSet.filter(({ metadata }) => metadata.owner !== "");
  const lacks = sizeOf(set) - nodes.length;
  const connected = new Set<string>();
  for (const { metadata: { id } } of lacks < 0 ? nodes : []) {
    if ((await reader.find(MachineStatus, id))?.spec.connected) connected.add(id);
  }
  const version = lacks > 0 ? inputs.version : undefined;
  const selectors = version === undefined ? [] : machineClass?.spec.matchLabels ?? [];
  const wanted = { selectors, count: lacks, version: version?.spec.version ?? "" };
  return { machineClass, nodes, connected, free: await findFree(wanted, reader) };
}

/** Whether a machine that is not installed yet can install the cluster's version of Talos. */
function canInstall(running: string, wanted: string): boolean {
  const [own, other] = [parseVersion(running.replace(/^v/, "")), parseVersion(wanted.slice(1))];
  if (own === undefined || other === undefined || own.major !== other.major) return false;
  // From 1.13 on the version to install is told; before, a machine installs what it runs.
  return own.minor === other.minor || own.minor >= 13 && own.minor < other.minor;
}

async function findFree(
  { selectors, count, version }: {
    readonly selectors: readonly string[];
    readonly count: number;
    readonly version: string;
  },
  reader: ReaderOf<typeof INPUTS>,
): Promise<readonly string[]> {
  const labels = { [LABEL_READY_TO_USE]: "" };
  const found = new Set<string>();
  for (const selector of selectors) {
    const { terms } = parseSelector(selector);
    for (const { metadata, spec } of await reader.list(MachineStatus, { labels, terms })) {
      if (found.size >= count) return [...found];
      // Whoever has just taken it does not show in its status yet.
      if (!spec.maintenance || !canInstall(spec.talosVersion, version)) continue;
      if (await reader.find(MachineSetNode, metadata.id) !== undefined) continue;
      if (await isReturned(metadata.id, reader)) continue;
      found.add(metadata.id);
    }
  }
  return [...found];
}

/** Whether a machine was made for a request that is removed: its provider is about to destroy it. */
async function isReturned(
  id: string,
  reader: Reader<typeof Link | typeof MachineRequest>,
): Promise<boolean> {
  const request = (await reader.find(Link, id))?.metadata.labels[LABEL_MACHINE_REQUEST];
  if (request === undefined) return false;
  return (await reader.find(MachineRequest, request))?.metadata.phase !== "running";
}

/** Decides which machines a set has. */
export function planMachineSetNodes(
  set: Resource<typeof MachineSet>,
  { cluster, machineClass, nodes, free, connected }: MachineSetNodeFacts,
): PlanMany<typeof MachineSetNode> {
  const allocation = allocationOf(set);
  if (allocation === undefined) return { kind: "destroy", reason: "users name the set's machines" };
  if (machineClass === undefined) return wait(`machine class "${allocation.name}" does not exist`);
  const size = sizeOf(set);
  const lock = clusterLockOf(cluster?.metadata);
  if (lock !== undefined && nodes.length !== size) return wait(lock);
  const staying = nodesToKeep(set, nodes, size, connected);
  const ids = [...staying, ...free.slice(0, Math.max(0, size - nodes.length))];
  const role = isControlPlane(set.metadata) ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
  const desired: Desired<typeof MachineSetNode> = {
    spec: {},
    labels: { [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "", [role]: "" },
  };
  const outputs = new Map(ids.map((id) => [id, desired]));
  if (ids.length === size) return { kind: "write", outputs };
  const waiting = ids.length > size
    ? "control planes leave one after the other"
    : `no further free machine is of class "${allocation.name}"`;
  return {
    kind: "write",
    outputs,
    retryAfterMs: LOOK_AGAIN_MS,
    ...(size === Infinity ? {} : { waiting: `${ids.length} of ${size} machines: ${waiting}` }),
  };
}

/** The machines that a set keeps: those that are connected before others, the oldest first. */
function nodesToKeep(
  set: Resource<typeof MachineSet>,
  nodes: readonly Resource<typeof MachineSetNode>[],
  size: number,
  connected: ReadonlySet<string>,
): readonly string[] {
  const running = nodes.filter(({ metadata }) => metadata.phase === "running");
  const ids = running.map(({ metadata }) => metadata.id);
  if (ids.length <= size) return ids;
  const order = running.toSorted((left, right) =>
    Number(connected.has(right.metadata.id)) - Number(connected.has(left.metadata.id)) ||
    Number((left.metadata.created?.seconds ?? 0n) - (right.metadata.created?.seconds ?? 0n))
  ).map(({ metadata }) => metadata.id);
  if (!isControlPlane(set.metadata)) return order.slice(0, size);
  // Each member of etcd leaves before the next one goes.
  return running.length < nodes.length ? order : order.slice(0, -1);
}
