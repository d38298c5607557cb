// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what a scaling needs to know of a cluster and of the free machines. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { compareNames } from "../../../lib/base/words.ts";
import { whyNotFree } from "../../../controllers/clusters/allocation/candidates.ts";
import {
  type SetMember,
  setMembersOf,
  withDomains,
} from "../../../controllers/clusters/allocation/members.ts";
import { peekDomains } from "../../../controllers/shared/failure_domains.ts";
import { refOf, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import type { Inventory } from "../../../resources/templates/free_machines.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMachineRequestStatus } from "../../../resources/provider/machine_request.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { readerOf } from "../../view/preview/context.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";

/** A machine set. */
export type SetResource = Resource<typeof MachineSet>;

/** A cluster with its machines, and without the sets that are being deleted. */
export interface ClusterFacts {
  readonly cluster: Resource<typeof Cluster>;
  /** The Talos version of its configurations. */
  readonly contract?: string | undefined;
  readonly sets: readonly SetResource[];
  readonly members: readonly SetMember[];
  readonly requests: readonly Resource<typeof ClusterMachineRequestStatus>[];
}

/** Reads a cluster that the caller may read. */
export function readClusterFacts(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  nowMs: number,
): ClusterFacts {
  const own = <T extends ResourceType>(type: T) =>
    listResources(state, type, { [LABEL_CLUSTER]: cluster.metadata.id });
  const members = setMembersOf(
    own(MachineSetNode),
    own(ClusterMachine),
    own(ClusterMachineStatus),
    nowMs,
  );
  return {
    contract: peekResource(state, ClusterConfigVersion, cluster.metadata.id)?.spec.version,
    cluster,
    sets: own(MachineSet).filter(({ metadata }) => metadata.phase === "running"),
    members: withDomains(members, peekDomains(state, cluster.metadata.id, members)),
    requests: own(ClusterMachineRequestStatus),
  };
}

/** Reads the machines of the caller's `view`, and those in no cluster if the caller may take them. */
export async function readInventory(
  state: StateView,
  view: StateView,
  mayTake: boolean,
): Promise<Inventory> {
  const machines = (await readerOf(state).list(MachineStatus)).filter(({ metadata, spec }) =>
    view.peek(metadata) !== undefined ||
    mayTake && spec.cluster === "" && state.peek(refOf(MachineSetNode, metadata.id)) === undefined
  );
  const unavailable = new Map<string, string>();
  const successors = new Set(
    state.snapshot(MachineSetNode).map(({ metadata }) => metadata.annotations[ANNOTATION_REPLACE]),
  );
  for (const machine of machines) {
    const { id } = machine.metadata;
    const cause = await whyNotFree(machine, {}, readerOf(state));
    unavailable.set(id, cause ?? (successors.has(id) ? "reserved for a replacement" : ""));
  }
  const nameOf = ({ spec }: Resource<typeof MachineStatus>) => spec.network?.hostname ?? "";
  return {
    machines: machines.sort((a, b) => compareNames(nameOf(a), nameOf(b))),
    clusters: new Map(
      view.snapshot(MachineSetNode)
        .map(({ metadata }) => [metadata.id, metadata.labels[LABEL_CLUSTER] ?? ""]),
    ),
    unavailable,
    offers: listResources(state, OfferedTalosVersion),
  };
}

/** The machines of a set, with those that are being removed. */
export function membersOf(
  { members }: ClusterFacts,
  { metadata: { id } }: SetResource,
): SetMember[] {
  return members.filter(({ node }) => node.metadata.labels[LABEL_MACHINE_SET] === id);
}

/** The error of a scaling that the state of a set does not allow. */
export function refusalOfSet({ metadata }: SetResource, reason: string): CodedError {
  return new CodedError(
    "failedPrecondition",
    `Cannot scale machine set "${metadata.id}": ${reason}`,
  );
}
