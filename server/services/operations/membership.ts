// SPDX-License-Identifier: AGPL-3.0-or-later
import { sh } from "../../../lib/base/shell.ts";

/**
 * Locks, replaces and wipes cluster members by editing their MachineSetNode. Controllers do the
 * rest.
 *
 * @module
 */

import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { draftOf, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  ANNOTATION_SCALED_DOWN,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import {
  findAuthoredLock,
  findSkipNote,
  lockNoteOf,
} from "../../../resources/maintenance/skips.ts";
import { advised, holdsOf, type Operation, refusal, writeFor } from "./operation.ts";
import { findRequest, requestDataWipe, withdrawDataWipe } from "./requests.ts";
import {
  describeLeaving,
  isRemovalCancelable,
  scaledDown,
  withoutRemoval,
} from "../../../resources/cluster/node_removal.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import {
  describeTooLate,
  findSurplus,
  whyTooLate,
} from "../../../resources/cluster/node_removal_rules.ts";
import { withSize } from "./resize.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { getNamed } from "../../changes/named.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { lookupsOf } from "../../../controllers/shared/state_lookups.ts";
import { describeSuccessorDisk } from "./erased_storage.ts";
import { describeOwnPatches } from "./own_patches.ts";
import { describeClaim, findIdentityDoubt } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { describeEndpointRemoval } from "../../view/preview/endpoint_removal.ts";
import { nameOf } from "../../../resources/auth/names.ts";

type Node = Resource<typeof MachineSetNode>;

function getNode(operation: Operation): Node {
  const node = peekResource(operation.state, MachineSetNode, operation.id);
  if (node?.metadata.phase === "running") return node;
  throw refusal(
    operation,
    node === undefined
      ? "it is in no cluster"
      : describeLeaving(node.metadata, advised(operation, "Cancel removal")),
  );
}

function getUnlocked(operation: Operation): Node {
  const node = getNode(operation);
  if (!(ANNOTATION_MACHINE_LOCKED in node.metadata.annotations)) return node;
  throw refusal(operation, `it is locked; run "${sh`batuta ctl rollout resume ${operation.id}`}"`);
}

/** A replacement ends the skip of a machine, but no other lock. */
function getReplaceable(operation: Operation): Node {
  const { metadata, spec } = getNode(operation);
  if (findSkipNote(metadata) === undefined) return getUnlocked(operation);
  const { [ANNOTATION_MACHINE_LOCKED]: _, ...annotations } = metadata.annotations;
  return { metadata: { ...metadata, annotations }, spec };
}

function listStaying({ state }: Operation, { metadata: { labels } }: Node): Node[] {
  return listResources(state, MachineSetNode, {
    [LABEL_MACHINE_SET]: labels[LABEL_MACHINE_SET] ?? "",
  })
    .filter(({ metadata }) => metadata.phase === "running");
}

/** Sets an annotation, or without a value removes it. */
function annotate(
  operation: Operation,
  { metadata, spec }: Node,
  name: string,
  value?: string,
): Promise<void> {
  const { [name]: _, ...others } = metadata.annotations;
  const annotations = value === undefined ? others : { ...others, [name]: value };
  return writeFor(operation, "update", draftOf(MachineSetNode, metadata, { spec, annotations }));
}

/** Locks or unlocks a worker. */
export async function setLocked(operation: Operation, isLocked: boolean): Promise<string[]> {
  const node = getNode(operation);
  if (isLocked && LABEL_CONTROL_PLANE_ROLE in node.metadata.labels) {
    throw refusal(
      operation,
      'it is a control plane; "batuta ctl rollout pause" pauses the whole cluster',
    );
  }
  const principal = operation.authorizer.principalOf(operation.call);
  const note = findAuthoredLock(ANNOTATION_MACHINE_LOCKED, node.metadata) ??
    lockNoteOf(principal.kind === "anonymous" ? "" : nameOf(principal.identity), "");
  await annotate(operation, node, ANNOTATION_MACHINE_LOCKED, isLocked ? note : undefined);
  return [
    isLocked
      ? "it is not changed, upgraded, repaired or removed"
      : "it receives its pending changes, and may reboot for them",
  ];
}

/** Requests a replacement by the named machine, or else by a machine of the set's class. */
export async function replace(operation: Operation, successor: string): Promise<string[]> {
  const { state, policy, call, id, cluster = "" } = operation;
  const node = getReplaceable(operation);
  const claimant = peekResource(state, Link, id)?.spec.claimants.findLast(({ uuid }) =>
    uuid === successor
  );
  if (claimant !== undefined) throw refusal(operation, describeClaim(id, claimant).message);
  if (successor !== "") {
    policy.check("get", refOf(MachineStatus, successor), call);
    if (peekResource(state, MachineStatus, successor) === undefined) {
      throw refusal(operation, `machine "${successor}" has not joined`);
    }
  } else if (!(LABEL_FROM_CLASS in node.metadata.labels)) {
    throw refusal(operation, "its set has no class; name the new machine by --with");
  }
  const ofDisk = await describeSuccessorDisk(operation, successor);
  await annotate(operation, node, ANNOTATION_REPLACE, successor);
  return [
    `${successor || "a free machine of its class"} is installed and takes its place`,
    ...ofDisk,
    ...describeOwnPatches(state, id, cluster),
    `then ${describeRemoval(operation, node)}`,
    ...await describeEndpointRemoval(state, node.metadata),
    ...describeHold(operation),
  ];
}

/** Otherwise, after a crash right after the size's write, the set could take another machine back. */
async function keepOthersLeaving(
  { state, id }: Operation,
  set: string,
  size: number,
): Promise<void> {
  await retryOnConflict(async () => {
    for (const { metadata } of listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set })) {
      const wouldReturn = Number(metadata.annotations[ANNOTATION_SCALED_DOWN]) < size;
      if (metadata.id === id || !wouldReturn || !isRemovalCancelable(metadata)) continue;
      await state.update(draftOf(MachineSetNode, scaledDown(metadata, size), { spec: {} }));
    }
  });
}

/**
 * Raises the size of a set, unless a GitOps tool would lower it again. Such a set can still hold a
 * spare above its size.
 */
async function growSet(
  operation: Operation,
  { metadata }: Node,
  { surplus, spare }: ReturnType<typeof findSurplus>,
): Promise<string> {
  const set = getNamed(operation.state, MachineSet, metadata.labels[LABEL_MACHINE_SET] ?? "");
  const [name, size] = [`machine set "${set.metadata.id}"`, sizeOf(set) + surplus];
  const cluster = peekResource(operation.state, Cluster, operation.cluster ?? "");
  const manager = managerOf(set.metadata) ?? (cluster && managerOf(cluster.metadata));
  if (manager !== undefined) {
    const advice = `raise its size to ${size} in ${manager}`;
    if (spare !== undefined) return `${name} is above its size; to keep both machines, ${advice}`;
    throw refusal(operation, `${name} is full, and would remove a machine again; first ${advice}`);
  }
  if (!operation.dryRun) await keepOthersLeaving(operation, set.metadata.id, size);
  await writeFor(operation, "update", withSize(set, size));
  return `the size of ${name} is raised to ${size}; raise it in its template too, if it has one`;
}

/** Refuses to keep a listed machine that a git source would remove again without a confirmation. */
function checkGitSource(operation: Operation, { metadata }: Node): void {
  const set = getNamed(operation.state, MachineSet, metadata.labels[LABEL_MACHINE_SET] ?? "");
  const name = sourceOfManager(managerOf(set.metadata) ?? "") ?? "";
  const source = peekResource(operation.state, GitSource, name)?.spec;
  if (allocationOf(set) !== undefined || !source?.allowDestructive) return;
  if (findSourcePause(source, operation.clock.nowMs())) return;
  throw refusal(
    operation,
    `git source ${name} wipes every machine that its template does not list; list it there, or ` +
      `first run "${sh`batuta ctl rollout pause source/${name}`}"`,
  );
}

/**
 * Cancels a requested replacement, or a removal that has taken no irreversible step. No other
 * machine leaves for it: a full set grows.
 */
export async function keep(operation: Operation): Promise<string[]> {
  const { state, id, cluster = "", dryRun } = operation;
  const node = peekResource(state, MachineSetNode, id) ?? getNode(operation);
  const why = whyTooLate(node.metadata, lookupsOf(state));
  if (why !== undefined) throw refusal(operation, `the removal ${describeTooLate(why)}`);
  const kept = withoutRemoval(node.metadata);
  const { surplus, spare } = findSurplus(kept, lookupsOf(state));
  const effects = ["it stays in its machine set"];
  if (node.metadata.phase !== "running") {
    checkGitSource(operation, node);
    effects.push(
      findRequest(operation)?.spec.outOfService
        ? "it stays out of service"
        : "its node is uncordoned, if the removal has cordoned it",
    );
  }
  if (spare !== undefined) {
    const remove = sh`batuta ctl cluster scale ${cluster} --remove ${spare}`;
    effects.push(`${spare} has joined in its place and stays too, until "${remove}" wipes it`);
  }
  if (surplus > 0) {
    effects.push(await growSet(operation, node, { surplus, spare }));
    if (dryRun) return effects;
  }
  await writeFor(operation, "update", draftOf(MachineSetNode, kept, node));
  await withdrawDataWipe(operation);
  return effects;
}

/** Wipes a cluster member by removing it from its cluster, the only way that is safe for etcd. */
export async function wipeMember(
  operation: Operation,
  dataDisks: readonly string[] = [],
): Promise<string[]> {
  const node = getUnlocked(operation);
  const { labels } = node.metadata;
  if (LABEL_CONTROL_PLANE_ROLE in labels && listStaying(operation, node).length === 1) {
    throw refusal(
      operation,
      `it is the only control plane of cluster "${operation.cluster}"; replace it instead`,
    );
  }
  if (peekResource(operation.state, NodeForceDestroyRequest, operation.id) !== undefined) {
    throw refusal(
      operation,
      "a NodeForceDestroyRequest would make it skip its guards; try again when that has expired, in a few seconds",
    );
  }
  const draft = draftOf(MachineSetNode, node.metadata, node);
  // No request to wipe disks may be stored for a removal that is refused, or be left from an earlier one.
  await writeFor({ ...operation, dryRun: true }, "teardown", draft);
  if (dataDisks.length === 0) {
    operation.checkReviewed?.([]);
    await withdrawDataWipe(operation);
  }
  const ofDisks = dataDisks.length === 0 ? [] : await requestDataWipe(operation, dataDisks);
  await writeFor(operation, "teardown", draft);
  return [
    describeRemoval(operation, node),
    ...ofDisks,
    ...await describeEndpointRemoval(operation.state, node.metadata),
    ...describeHold(operation),
    ...(LABEL_FROM_CLASS in labels
      ? ["its machine set allocates another machine from its class"]
      : []),
  ];
}

function describeRemoval({ state, id, cluster }: Operation, node: Node): string {
  const labels = peekResource(state, MachineStatus, id)?.metadata.labels ?? {};
  const leaves = `it is drained, leaves cluster "${cluster}", and`;
  if (LABEL_STATIC_MACHINE in labels) {
    return `${leaves} its provider wipes all its disks (only its configuration and /var go ` +
      `after "${sh`batuta ctl provider cordon ${id}`}")`;
  }
  // A machine from a provider's pool returns to the pool.
  return labels[LABEL_MACHINE_REQUEST_SET] === node.metadata.labels[LABEL_MACHINE_SET]
    ? `${leaves} its provider destroys it with its disks`
    : `${leaves} loses its configuration and /var`;
}

function describeHold(operation: Operation): string[] {
  const { state, clock, id } = operation;
  const hold = findHold(holdsOf(operation), "request", { nowMs: clock.nowMs() });
  return [hold?.blocker, findIdentityDoubt(peekResource(state, Link, id))]
    .flatMap((reason) => reason ? `it may have to wait before it leaves: ${reason.message}` : []);
}
