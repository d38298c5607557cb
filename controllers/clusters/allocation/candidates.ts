// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the machines of a machine class that a set can allocate, and explains why others are
 * unavailable.
 *
 * @module
 */

import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { type LabelQuery, labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_TALOS_VERSION,
  LABEL_AVAILABLE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_DISCONNECTED,
  LABEL_INSTALLED,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_RELEASED,
  LABEL_REQUEST_IN_USE,
  LABEL_STATIC_MACHINE,
  LABEL_TALOS_VERSION,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { whyCannotInstall } from "../../../resources/machine/can_install.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  isTaskActive,
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { DOMAIN_SOURCES } from "../../shared/failure_domains.ts";
import { MachineReservation } from "../../../resources/cluster/deferred_changes.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";

/**
 * The resource types that the search reads. Machines change too often to trigger a reconcile of
 * every set, so a set that needs machines polls.
 */
export const CANDIDATE_INPUTS = {
  domains: DOMAIN_SOURCES,
  searched: lookup(
    Cluster,
    ClusterConfigVersion,
    InfraMachineRegistration,
    Link,
    MachineClass,
    MachineRequest,
    MachineReservation,
    MachineRestoreCheck,
    MachineSet,
    MachineSetAllocation,
    MachineSetNode,
    MachineStatus,
    MaintenanceTask,
    MaintenanceTaskStatus,
    OfferedTalosVersion,
  ),
};

/** Reads {@linkcode CANDIDATE_INPUTS}. */
export type CandidateReader = ReaderOf<typeof CANDIDATE_INPUTS>;

/** The requirements that a set has for a machine. */
export interface Demand {
  readonly set: string;
  /** A provider creates machines for this set, so it does not compete with other sets. */
  readonly isProvided: boolean;
  /** A machine must match at least one query. */
  readonly queries: readonly LabelQuery[];
  /** The cluster's Talos version; empty while unknown. */
  readonly version: string;
}

/** Labels that change when a machine is allocated, connects or disconnects. */
const TRANSIENT_LABELS: ReadonlySet<string> = new Set([
  LABEL_AVAILABLE,
  LABEL_READY_TO_USE,
  LABEL_CONNECTED,
  LABEL_DISCONNECTED,
  LABEL_INSTALLED,
  LABEL_TALOS_VERSION,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_WORKER_ROLE,
]);

/** Reads a set's requirements. Absent for a set without a class, or whose class does not exist. */
export async function findDemand(
  set: Resource<typeof MachineSet>,
  reader: CandidateReader,
): Promise<Demand | undefined> {
  const { id, labels } = set.metadata;
  const name = allocationOf(set)?.name;
  const machineClass = name === undefined ? undefined : await reader.find(MachineClass, name);
  if (machineClass === undefined) return undefined;
  const { autoProvision, matchLabels } = machineClass.spec;
  const queries: LabelQuery[] = autoProvision === undefined
    ? matchLabels.map(parseSelector)
    : [{ terms: [{ key: LABEL_MACHINE_REQUEST_SET, op: "equal", values: [id], invert: false }] }];
  return {
    set: id,
    isProvided: autoProvision !== undefined,
    queries,
    version: await versionOf(labels[LABEL_CLUSTER] ?? "", reader),
  };
}

async function versionOf(cluster: string, reader: CandidateReader): Promise<string> {
  const name = (await reader.find(Cluster, cluster))?.spec.talosVersion ?? "";
  const offered = await reader.find(OfferedTalosVersion, name);
  return offered?.metadata.annotations[ANNOTATION_TALOS_VERSION] ?? offered?.spec.version ??
    (await reader.find(ClusterConfigVersion, cluster))?.spec.version ?? "";
}

/** The machines of the class that also have these labels, in the order of the class's selectors. */
export async function listFitting(
  { queries }: Demand,
  labels: Readonly<Record<string, string>>,
  reader: CandidateReader,
): Promise<readonly Resource<typeof MachineStatus>[]> {
  const lists = await Promise.all(
    queries.map(({ terms }) => reader.list(MachineStatus, { labels, terms })),
  );
  if (lists.length === 1) return lists[0] ?? [];
  return [...new Map(lists.flat().map((status) => [status.metadata.id, status])).values()];
}

/** The machines of the set that no longer match its class, ignoring transient labels. */
export async function listMisfits(
  { set, queries }: Demand,
  reader: CandidateReader,
): Promise<string[]> {
  const lasting = queries.map(({ terms }) => ({
    terms: terms.filter(({ key }) => !TRANSIENT_LABELS.has(key)),
  }));
  const machines = await reader.list(MachineStatus, { labels: { [LABEL_MACHINE_SET]: set } });
  return machines.filter(({ metadata }) => !labelsMatch(lasting, metadata.labels)).map((
    { metadata },
  ) => metadata.id);
}

/**
 * Why a machine cannot join a cluster now, worded to follow a count; absent if it can. This is the
 * only definition of a free machine: clients get its answer from the view service.
 */
export async function whyNotFree(
  status: Resource<typeof MachineStatus>,
  { set, version }: Partial<Demand>,
  reader: CandidateReader,
): Promise<string | undefined> {
  const { metadata: { id, labels }, spec } = status;
  // The status of a machine does not show a very recent allocation yet.
  const node = (await reader.find(MachineSetNode, id))?.metadata;
  if (set === undefined && (node !== undefined || spec.cluster !== "")) return "in a cluster";
  if (node?.phase === "tearingDown") return "still leaving a set";
  if (node !== undefined) {
    return node.labels[LABEL_MACHINE_SET] === set ? "in this set" : "in another set";
  }
  if (await reader.find(MachineRestoreCheck, id)) return "not known to be free since the restore";
  if (await reader.find(MachineReservation, id)) return "reserved by the sync of a template";
  const madeFor = labels[LABEL_MACHINE_REQUEST_SET];
  if (madeFor && madeFor !== set && await reader.find(MachineSet, madeFor) !== undefined) {
    return "made for another set";
  }
  // Its provider powers it on and boots it with the cluster's Talos version.
  if (LABEL_STATIC_MACHINE in labels) {
    return LABEL_READY_TO_USE in labels ? undefined : "not accepted, not wiped or cordoned";
  }
  const task = await reader.find(MaintenanceTask, id);
  if (task && isTaskActive(task, await reader.find(MaintenanceTaskStatus, id))) {
    return "being installed or upgraded";
  }
  if (!spec.connected) return "not connected";
  if (!spec.maintenance) return "not in maintenance mode";
  if (!(LABEL_READY_TO_USE in labels)) return "not ready to use";
  const hasLeftOwnSet = Boolean(madeFor) && madeFor === set && await wasUsed(id, reader);
  if (hasLeftOwnSet || await isBeingDeprovisioned(id, reader)) return "being deprovisioned";
  return version === undefined ? undefined : whyCannotInstall(status, version);
}

/** Whether the machine's MachineRequest is being deleted, so that its provider will destroy it. */
async function isBeingDeprovisioned(id: string, reader: CandidateReader): Promise<boolean> {
  const request = (await reader.find(Link, id))?.metadata.labels[LABEL_MACHINE_REQUEST];
  if (request === undefined) return false;
  return (await reader.find(MachineRequest, request))?.metadata.phase !== "running";
}

/** A set deletes the request of a machine that has left it, but only some seconds later. */
async function wasUsed(id: string, reader: CandidateReader): Promise<boolean> {
  const { labels = {} } = (await reader.find(InfraMachineRegistration, id))?.metadata ?? {};
  return LABEL_RELEASED in labels || LABEL_REQUEST_IN_USE in labels;
}
