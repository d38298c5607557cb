// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machines that a set can take from its class, and why it cannot take the others.
 *
 * @module
 */

import { lookup, type ReaderOf } from "../../cosi/inputs.ts";
import type { Resource } from "../../cosi/resource.ts";
import { type LabelQuery, labelsMatch } from "../../cosi/state/label_query.ts";
import { parseSelector } from "../../cosi/state/label_selector.ts";
import { parseVersion } from "../../lang/version.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_config_version.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_allocation.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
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
  LABEL_STATIC_MACHINE,
  LABEL_TALOS_VERSION,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineClass } from "../../resources/machine/machine_class.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { allocationOf } from "../cluster/allocation.ts";

/** What is searched. Machines change too often to wake every set: one that lacks some looks again. */
export const CANDIDATE_INPUTS = {
  searched: lookup(
    Cluster,
    ClusterConfigVersion,
    Link,
    MachineClass,
    MachineRequest,
    MachineSet,
    MachineSetAllocation,
    MachineSetNode,
    MachineStatus,
    OfferedTalosVersion,
  ),
};

/** Reads what is searched. */
export type CandidateReader = ReaderOf<typeof CANDIDATE_INPUTS>;

/** What a set asks of a machine. */
export interface Demand {
  readonly set: string;
  /** Its machines are made for it, so that it competes with no other set. */
  readonly isProvided: boolean;
  /** One of them must hold. */
  readonly queries: readonly LabelQuery[];
  /** Of Talos; empty while it is not known. */
  readonly version: string;
}

/** Labels that change because a machine is taken, or with its tunnel. */
const PASSING: ReadonlySet<string> = new Set([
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

/** Absent for a set without a class, or whose class does not exist. */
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

/** The machines of the class that have these labels too; those of its first selector come first. */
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

/** The machines of the set that its class would not pick for what they are. */
export async function listMisfits(
  { set, queries }: Demand,
  reader: CandidateReader,
): Promise<string[]> {
  const lasting = queries.map(({ terms }) => ({
    terms: terms.filter(({ key }) => !PASSING.has(key)),
  }));
  const machines = await reader.list(MachineStatus, { labels: { [LABEL_MACHINE_SET]: set } });
  return machines.filter(({ metadata }) => !labelsMatch(lasting, metadata.labels)).map((
    { metadata },
  ) => metadata.id);
}

/** Why a machine of the class cannot be taken, in words that follow a number; absent when it can. */
export async function whyNotFree(
  { metadata: { id, labels }, spec }: Resource<typeof MachineStatus>,
  { set, version }: Demand,
  reader: CandidateReader,
): Promise<string | undefined> {
  // Whoever has just taken it does not show in its status yet.
  const node = (await reader.find(MachineSetNode, id))?.metadata;
  if (node?.phase === "tearingDown") return "still leaving a set";
  if (node !== undefined) {
    return node.labels[LABEL_MACHINE_SET] === set ? "in this set" : "in another set";
  }
  const madeFor = labels[LABEL_MACHINE_REQUEST_SET] ?? set;
  if (madeFor !== set && await reader.find(MachineSet, madeFor) !== undefined) {
    return "made for another set";
  }
  // Its provider switches it on, and boots it with the cluster's Talos.
  if (LABEL_STATIC_MACHINE in labels) {
    return LABEL_READY_TO_USE in labels ? undefined : "not accepted, not wiped or cordoned";
  }
  if (!spec.connected) return "not connected";
  if (!spec.maintenance) return "not in maintenance";
  if (!(LABEL_READY_TO_USE in labels)) return "not ready to use";
  if (!canInstall(spec.talosVersion, version)) {
    return `with Talos ${releaseOf(spec.talosVersion)} that cannot install ${releaseOf(version)}`;
  }
  return await isReturned(id, reader) ? "being given back to a provider" : undefined;
}

function releaseOf(version: string): string {
  return /\d+\.\d+/.exec(version)?.[0] ?? "(unknown)";
}

/** Whether a machine that is not installed yet can install the cluster's version of Talos. */
function canInstall(running: string, wanted: string): boolean {
  const [own, other] = [parseVersion(releaseOf(running)), parseVersion(releaseOf(wanted))];
  if (own === undefined || other === undefined || own.major !== other.major) return false;
  // From 1.13 on the version to install is told; before, a machine installs what it runs.
  return own.minor === other.minor || own.minor >= 13 && own.minor < other.minor;
}

/** Whether a machine was made for a request that is removed: its provider is about to destroy it. */
async function isReturned(id: string, reader: CandidateReader): Promise<boolean> {
  const request = (await reader.find(Link, id))?.metadata.labels[LABEL_MACHINE_REQUEST];
  if (request === undefined) return false;
  return (await reader.find(MachineRequest, request))?.metadata.phase !== "running";
}
