// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machine sets of a cluster as node groups of the Cluster Autoscaler.
 *
 * The server's scale operation decides which changes are allowed.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import type { NamedNode } from "../../../proto/gen/autoscaler/externalgrpc_pb.ts";
import {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  AUTOSCALER_PREFIX,
  type Autoscaling,
  readAutoscaling,
} from "../../../resources/provider/autoscaling.ts";
import { ClusterMachineRequestStatus } from "../../../resources/provider/machine_request.ts";
import { type Instance, instancesOf } from "../../../resources/provider/set_instances.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import type { ServerOperation } from "../plan/change_set.ts";

/** A machine of a set, or a machine request that is still being provisioned. */
export interface GroupMember extends Instance {
  readonly nodeName?: string | undefined;
  readonly hasRun: boolean;
}

/** A machine set that may be scaled. */
export interface NodeGroup extends Autoscaling {
  readonly id: string;
  readonly size: number;
  readonly set: Resource<typeof MachineSet>;
  readonly members: readonly GroupMember[];
}

/** The ID prefix of an instance whose provider ID is not known yet. */
const SCHEME = "batuta://";

/** The autoscaler asks about every node in every loop, so the groups are cached. */
const CACHE_TTL_MS = 5_000;

/** The node groups of one cluster. */
export class NodeGroups {
  readonly #state: State;
  readonly #cluster: string;
  readonly #run: (operation: ServerOperation) => Promise<unknown>;
  /**
   * The provider ID of each machine. The autoscaler treats an instance as lost unless its ID is a
   * node's `providerID`.
   */
  readonly #providerIds = new Map<string, string>();
  #known = { atMs: -Infinity, groups: [] as readonly NodeGroup[] };

  constructor(
    state: State,
    cluster: string,
    run: (operation: ServerOperation) => Promise<unknown>,
  ) {
    this.#run = run;
    this.#state = state;
    this.#cluster = cluster;
  }

  /** Reloads the groups from the server. */
  async refresh(): Promise<readonly NodeGroup[]> {
    const groups = await readGroups(this.#state, this.#cluster);
    this.#known = { atMs: performance.now(), groups };
    const present = new Set(groups.flatMap(({ members }) => members.map(({ id }) => id)));
    for (const id of this.#providerIds.keys()) if (!present.has(id)) this.#providerIds.delete(id);
    return groups;
  }

  async list(): Promise<readonly NodeGroup[]> {
    return performance.now() - this.#known.atMs < CACHE_TTL_MS
      ? this.#known.groups
      : await this.refresh();
  }

  async get(id: string): Promise<NodeGroup> {
    const found = (await this.list()).find((each) => each.id === id);
    if (found !== undefined) return found;
    throw new CodedError(
      "notFound",
      `Cannot find "${id}" among the machine sets of "${this.#cluster}" with ${AUTOSCALER_PREFIX}max, the annotation that enables autoscaling`,
    );
  }

  /** Finds the group of a node, and records the node's provider ID. */
  async findOf(node: NamedNode): Promise<NodeGroup | undefined> {
    for (const each of await this.list()) {
      const member = findMember(each, node);
      if (member === undefined) continue;
      if (member.nodeName === node.name) this.#providerIds.set(member.id, node.providerId);
      return each;
    }
    return undefined;
  }

  instanceIdOf({ id }: GroupMember): string {
    return this.#providerIds.get(id) ?? SCHEME + id;
  }

  /** Raises the target size, or lowers it by machines that have not joined yet. */
  resize(id: string, delta: number): Promise<void> {
    return this.#scale(id, delta, []);
  }

  /** Removes nodes. A node that is already being removed does not lower the size again. */
  async remove(id: string, nodes: readonly NamedNode[]): Promise<void> {
    await this.refresh();
    const found = await this.get(id);
    await this.#scale(id, 0, nodes.map((node) => getRemovable(found, node).id));
  }

  async #scale(set: string, autoscaleBy: number, remove: string[]): Promise<void> {
    await this.get(set);
    try {
      await this.#run({
        case: "scale",
        value: { cluster: this.#cluster, set, autoscaleBy, remove },
      });
    } finally {
      this.#known.atMs = -Infinity;
    }
  }
}

function refusal(id: string, why: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot scale machine set "${id}": ${why}`);
}

/**
 * Finds a node's member by instance ID or node name. Returns `undefined` if several members match.
 */
function findMember(
  { members }: NodeGroup,
  { name, providerId }: NamedNode,
): GroupMember | undefined {
  const found = members.filter(({ id, nodeName }) =>
    SCHEME + id === providerId || name !== "" && nodeName === name
  );
  return found.length === 1 ? found[0] : undefined;
}

function getRemovable(found: NodeGroup, node: NamedNode): GroupMember {
  const member = findMember(found, node);
  if (member === undefined) {
    throw refusal(found.id, `node "${node.name}" is not one of its machines`);
  }
  if (member.hasRun && member.nodeName !== node.name) {
    throw refusal(
      found.id,
      `"${node.name}" cannot be removed as an unregistered instance: its machine has joined as node "${member.nodeName}"`,
    );
  }
  return member;
}

async function readGroups(state: State, cluster: string): Promise<NodeGroup[]> {
  const read = <T extends ResourceType>(type: T) =>
    findResources(state, type, selectionOf({ [LABEL_CLUSTER]: cluster }));
  const [sets, nodes, identities, statuses, requests] = await Promise.all([
    read(MachineSet),
    read(MachineSetNode),
    read(ClusterMachineIdentity),
    read(ClusterMachineStatus),
    read(ClusterMachineRequestStatus),
  ]);
  const names = new Map(identities.map(({ metadata, spec }) => [metadata.id, spec.nodename]));
  const run = new Set(
    statuses.filter(({ metadata, spec }) =>
      spec.ready || ANNOTATION_WAS_READY in metadata.annotations
    ).map(({ metadata }) => metadata.id),
  );
  return sets.flatMap((set) => {
    const limits = readAutoscaling(set);
    if (limits === undefined || set.metadata.phase !== "running") return [];
    const members = instancesOf(set, nodes, requests)
      .map((each) => ({ ...each, nodeName: names.get(each.id), hasRun: run.has(each.id) }));
    return [{ ...limits, id: set.metadata.id, size: sizeOf(set), set, members }];
  });
}
