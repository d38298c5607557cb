// SPDX-License-Identifier: AGPL-3.0-or-later

/** Ends the wait for machines that leave, after saying what that leaves behind. @module */

import { CodedError } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import type { State } from "../../cosi/state/state.ts";
import { createResource, findResource, findResources, selectionOf } from "../../cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine_identity.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { NodeForceDestroyRequest } from "../../resources/cluster/node_force_destroy_request.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_REQUEST,
  LABEL_STATIC_MACHINE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { resolveMachine } from "./machine_name.ts";

type Member = Resource<typeof ClusterMachine>;

interface ReleaseOptions {
  readonly dryRun?: boolean;
  readonly loseEtcd?: boolean;
}

/** Ends the wait for a machine that leaves its cluster. */
export async function runMachineRelease(word: string, options: ReleaseOptions): Promise<void> {
  await withState(options as ConnectOptions, async (state) => {
    const id = await resolveMachine(state, word);
    const member = await findResource(state, ClusterMachine, id);
    if (member === undefined) {
      throw new CodedError("notFound", `Cannot release machine "${id}": it is in no cluster`);
    }
    if (await isRemoved(state, member)) return await release(state, [member], options);
    throw new CodedError(
      "failedPrecondition",
      `Cannot release machine "${id}": it is to stay in cluster "${
        clusterOf(member)
      }"; take it out first with ` +
        `"batuta ctl delete machinesetnode ${id}" or in the cluster's template`,
    );
  });
}

/** Ends the wait for all machines that leave a cluster and are not connected. */
export async function runClusterRelease(cluster: string, options: ReleaseOptions): Promise<void> {
  await withState(options as ConnectOptions, async (state) => {
    if (await findResource(state, Cluster, cluster) === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot release machines of cluster "${cluster}": it does not exist`,
      );
    }
    const away: Member[] = [];
    for (
      const member of await findResources(
        state,
        ClusterMachine,
        selectionOf({ [LABEL_CLUSTER]: cluster }),
      )
    ) {
      if (await isRemoved(state, member) && !await isConnected(state, member)) away.push(member);
    }
    if (away.length === 0) console.log(`cluster "${cluster}" waits for no machine that is away`);
    await release(state, away, options);
  });
}

async function release(
  state: State,
  members: readonly Member[],
  { dryRun, loseEtcd }: ReleaseOptions,
): Promise<void> {
  for (const member of members) {
    const { id } = member.metadata;
    const isLast = await holdsLastData(state, member, members);
    console.log(`what stays behind when machine ${id} is released:`);
    for (const line of await leftBehind(state, member, isLast)) console.log(`  ${line}`);
    if (!isLast || dryRun || loseEtcd) continue;
    throw new CodedError(
      "failedPrecondition",
      `Cannot release machine "${id}": no control plane that stays has the data of etcd; let another one join first, or add --lose-etcd`,
    );
  }
  for (const member of dryRun ? [] : members) {
    const { id } = member.metadata;
    if (await findResource(state, NodeForceDestroyRequest, id) === undefined) {
      await createResource(state, NodeForceDestroyRequest, id, { spec: {} });
    }
    console.log(`cluster "${clusterOf(member)}" does not wait for machine ${id} any more`);
  }
}

/** What becomes of the things that a released machine has. */
export async function leftBehind(state: State, member: Member, isLast: boolean): Promise<string[]> {
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in member.metadata.labels;
  const keys = isControlPlane
    ? "the keys of the cluster's authorities"
    : "the cluster's join tokens";
  const unless = await isConnected(state, member) ? ", unless it wipes itself within 30 s" : "";
  const fate = await fateOfDisks(state, member);
  const disk = `its configuration, with ${keys}${unless}: ${fate}`;
  const cluster = await findResource(state, Cluster, clusterOf(member));
  if (cluster?.metadata.phase !== "running") return [disk];
  const etcd = isLast
    ? "a cluster without etcd, which only a backup brings back"
    : "its member of etcd, if the others have no quorum without it; the audit removes it once they have";
  return [disk, "its pods, which are not moved first", ...(isControlPlane ? [etcd] : [])];
}

async function fateOfDisks(state: State, { metadata: { id } }: Member): Promise<string> {
  const labels = (await findResource(state, Machine, id))?.metadata.labels ?? {};
  if (LABEL_STATIC_MACHINE in labels) {
    return `its provider wipes all its disks, except after "batuta ctl provider cordon ${id}"`;
  }
  return LABEL_MACHINE_REQUEST in labels
    ? "its provider destroys it with its request; if it stays, as in a pool, wipe its disk by hand"
    : "wipe its disk by hand";
}

/** Whether a machine is held back because its cluster has no etcd without those that go. */
async function holdsLastData(
  state: State,
  member: Member,
  going: readonly Member[],
): Promise<boolean> {
  const { phase, labels } = member.metadata;
  if (phase !== "running" || !(LABEL_CONTROL_PLANE_ROLE in labels)) return false;
  const planes = selectionOf({
    [LABEL_CLUSTER]: clusterOf(member),
    [LABEL_CONTROL_PLANE_ROLE]: "",
  });
  const identities = await findResources(state, ClusterMachineIdentity, planes);
  return !identities.some(({ metadata, spec }) =>
    metadata.phase === "running" && spec.etcdMemberId !== 0n &&
    going.every((other) => other.metadata.id !== metadata.id)
  );
}

function clusterOf({ metadata }: Member): string {
  return metadata.labels[LABEL_CLUSTER] ?? "";
}

/** Whether the machine leaves, or waits for its turn to. */
async function isRemoved(state: State, { metadata: { id, phase } }: Member): Promise<boolean> {
  return phase === "tearingDown" ||
    (await findResource(state, MachineSetNode, id))?.metadata.phase === "tearingDown";
}

async function isConnected(state: State, { metadata: { id } }: Member): Promise<boolean> {
  return (await findResource(state, Machine, id))?.spec.connected === true;
}
