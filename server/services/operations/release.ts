// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Force-removes a machine whose removal is stuck, and lists what the forced removal leaves behind.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { readDisruptionPolicy } from "../../../controllers/safety/guards/policy.ts";
import {
  type CONDITION_INPUTS,
  decideCondition,
  readConditionEvidence,
} from "../../../controllers/safety/evidence/condition.ts";
import type { HealthPorts } from "../../../controllers/rollout/gate/gate.ts";
import type { ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_REQUEST,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { advised, type Operation, refusal, writeFor } from "./operation.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { usesKms } from "../../machine_services/kms/dependents.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";

type Member = Resource<typeof ClusterMachine>;

/** Forces a removal that was already requested; returns what is left behind. */
export async function release(operation: Operation, loseEtcd: boolean): Promise<string[]> {
  const { state, id, cluster } = operation;
  const member = peekResource(state, ClusterMachine, id);
  if (member === undefined) {
    throw new CodedError(
      "notFound",
      `Cannot release machine "${id}": it is in no cluster, so there is none to remove it from`,
    );
  }
  if (member.metadata.phase === "running" && !isRemoved(state, id)) {
    throw refusal(
      operation,
      `it is to stay in cluster "${cluster}"; remove it from the cluster first with ` +
        `${advised(operation, "Remove from cluster")} or in the cluster's template`,
    );
  }
  const isLast = holdsLastData(state, member);
  if (isLast && !loseEtcd) {
    throw refusal(
      operation,
      "no remaining control plane has the etcd data; add another control plane first, or add --lose-etcd",
    );
  }
  const left = leftBehind(state, member, isLast);
  // A dry run writes nothing, so Readers may use it.
  if (!operation.dryRun && peekResource(state, NodeForceDestroyRequest, id) === undefined) {
    await writeFor(
      operation,
      "create",
      draftOf(NodeForceDestroyRequest, newMetadata(NodeForceDestroyRequest, id), { spec: {} }),
    );
  }
  return left;
}

/** Throws `unavailable` for a member that may only have lost its tunnel, and still run its pods. */
export async function requireDead(
  id: string,
  ports: HealthPorts,
  reader: ReaderOf<typeof CONDITION_INPUTS>,
  signal: AbortSignal,
): Promise<void> {
  const member = await reader.find(ClusterMachine, id);
  if (member === undefined) return;
  const evidence = await readConditionEvidence(ports, member, reader, signal);
  const isBroken = decideCondition(evidence, {}, ports.clock.nowMs()).kind === "broken";
  if (isBroken && !(await reader.find(Machine, id))?.spec.connected) return;
  throw new CodedError(
    "unavailable",
    `Cannot release machine "${id}" yet: Kubernetes does not confirm that its Node is down`,
  );
}

/** What the release of a disconnected member would leave behind; empty if it is not to be offered. */
export function previewRelease(state: StateView, id: string): string[] {
  const member = peekResource(state, ClusterMachine, id);
  return member === undefined || isConnected(state, id) || holdsLastData(state, member)
    ? []
    : leftBehind(state, member, false);
}

/** The data, pods and etcd member that a forced removal does not clean up. */
export function leftBehind(state: StateView, member: Member, isLast: boolean): string[] {
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in member.metadata.labels;
  const keys = isControlPlane
    ? "the private keys of the cluster's CAs"
    : "the cluster's join tokens";
  const unless = isConnected(state, member.metadata.id)
    ? ", unless it wipes itself within 30 s"
    : "";
  const outcome = describeDiskOutcome(state, member);
  const disk = `its configuration, with ${keys}${unless}: ${outcome}`;
  const cluster = peekResource(state, Cluster, clusterOf(member));
  if (cluster?.metadata.phase !== "running") return [disk];
  const etcd = isLast
    ? "a cluster without etcd, which only a backup brings back"
    : "its member of etcd, if the others have no quorum without it; the audit removes it once they have";
  const readmit = sh`batuta ctl machine readmit ${member.metadata.id} --boot-from-disk`;
  const data = readDisruptionPolicy(state, clusterOf(member)).hasChecks
    ? ["its volumes, which may hold the only copy of some data: the health checks are skipped"]
    : [];
  return [
    disk,
    ...usesKms(state, clusterOf(member)) && !isDetaching(cluster.metadata)
      ? [`its encrypted volumes, which stay locked until "${readmit}"`]
      : [],
    "its pods, which are not evicted first",
    ...data,
    ...(isControlPlane ? [etcd] : []),
  ];
}

function describeDiskOutcome(state: StateView, { metadata: { id } }: Member): string {
  const labels = (peekResource(state, Machine, id))?.metadata.labels ?? {};
  if (LABEL_STATIC_MACHINE in labels) {
    return `its provider wipes all its disks, except after "${sh`batuta ctl provider cordon ${id}`}"`;
  }
  return LABEL_MACHINE_REQUEST in labels
    ? "its provider destroys it with its request; if it stays, as in a pool, wipe its disk by hand"
    : "wipe its disk by hand";
}

/** Whether the machine is the last one with the cluster's etcd data. */
function holdsLastData(state: StateView, member: Member): boolean {
  const { id, labels } = member.metadata;
  // The queue of its set has found another control plane with the data.
  const isAdmitted = isBeingRemoved(
    member.metadata,
    peekResource(state, MachineSetNode, id)?.metadata,
  );
  if (isAdmitted || !(LABEL_CONTROL_PLANE_ROLE in labels)) return false;
  const isGoing = (id: string): boolean =>
    id === member.metadata.id ||
    isRemoved(state, id) &&
      (!isConnected(state, id) || peekResource(state, NodeForceDestroyRequest, id) !== undefined);
  const planes = { [LABEL_CLUSTER]: clusterOf(member), [LABEL_CONTROL_PLANE_ROLE]: "" };
  return !listResources(state, ClusterMachineIdentity, planes).some(({ metadata, spec }) =>
    metadata.phase === "running" && spec.etcdMemberId !== 0n && !isGoing(metadata.id)
  );
}

function clusterOf({ metadata }: Member): string {
  return metadata.labels[LABEL_CLUSTER] ?? "";
}

function isRemoved(state: StateView, id: string): boolean {
  return peekResource(state, MachineSetNode, id)?.metadata.phase === "tearingDown";
}

function isConnected(state: StateView, id: string): boolean {
  return peekResource(state, Machine, id)?.spec.connected === true;
}
