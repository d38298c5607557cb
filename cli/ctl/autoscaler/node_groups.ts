// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machine sets of a cluster as node groups of the Cluster Autoscaler.
 *
 * Each change is one write of the set: the new size and the machines to remove are stored together,
 * so that no other machine is removed or provisioned in between.
 *
 * @module
 */

import { CodedError } from "../../../base/errors.ts";
import { retryOnConflict } from "../../../base/retry.ts";
import type { Resource, ResourceType } from "../../../cosi/resource.ts";
import type { State } from "../../../cosi/state/state.ts";
import {
  type Content,
  findResource,
  findResources,
  replaceResource,
  selectionOf,
} from "../../../cosi/typed.ts";
import type { NamedNode } from "../../../proto/gen/autoscaler/externalgrpc_pb.ts";
import { ClusterMachineRequestStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine_identity.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import {
  AUTOSCALER_PREFIX,
  type Autoscaling,
  readAutoscaling,
} from "../../../resources/provider/autoscaling.ts";
import { ClusterMachineRequestStatus } from "../../../resources/provider/cluster_machine_request_status.ts";

/** A machine of a set, or a machine request that is still being provisioned. */
export interface GroupMember {
  readonly id: string;
  readonly isMachine: boolean;
  readonly nodeName?: string | undefined;
  readonly hasRun?: boolean;
  readonly isLeaving?: boolean;
  readonly isLocked?: boolean;
  readonly error?: string;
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
  /**
   * The provider ID of each machine. The autoscaler treats an instance as lost unless its ID is a
   * node's `providerID`.
   */
  readonly #providerIds = new Map<string, string>();
  #known = { atMs: -Infinity, groups: [] as readonly NodeGroup[] };

  constructor(state: State, cluster: string) {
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
    return this.#change(id, ({ size }) => ({ size: size + delta, leaving: [] }));
  }

  /** Removes nodes. A node that is already being removed does not lower the size again. */
  remove(id: string, nodes: readonly NamedNode[]): Promise<void> {
    return this.#change(id, (found) => {
      const leaving = [...new Set(nodes.map((node) => getRemovable(found, node)))].filter((
        { isLeaving },
      ) => !isLeaving);
      return { size: found.size - leaving.length, leaving };
    });
  }

  async #change(
    id: string,
    decide: (found: NodeGroup) => { size: number; leaving: readonly GroupMember[] },
  ): Promise<void> {
    await retryOnConflict(async () => {
      await this.refresh();
      const found = await this.get(id);
      const { size, leaving } = decide(found);
      if (size === found.size) return;
      const cluster = await findResource(this.#state, Cluster, this.#cluster);
      if (cluster && ANNOTATION_CLUSTER_LOCKED in cluster.metadata.annotations) {
        throw refusal(id, "its cluster is locked");
      }
      await replaceResource(this.#state, MachineSet, found.set, resized(found, size, leaving));
      this.#known.atMs = -Infinity;
    }, 20);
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
  if (member.isLocked) throw refusal(found.id, `the machine of node "${node.name}" is locked`);
  if (member.hasRun && member.nodeName !== node.name) {
    throw refusal(
      found.id,
      `"${node.name}" cannot be removed as an unregistered instance: its machine has joined as node "${member.nodeName}"`,
    );
  }
  return member;
}

function resized(
  found: NodeGroup,
  size: number,
  leaving: readonly GroupMember[],
): Content<typeof MachineSet> {
  const { id, minSize, maxSize, members, set: { metadata, spec } } = found;
  const going = members.filter((member) => member.isLeaving || leaving.includes(member));
  const staying = members.filter((member) => member.isMachine && !going.includes(member)).length;
  if (size > found.size) {
    if (size > maxSize) throw refusal(id, `size ${size} is above its maximum of ${maxSize}`);
  } else if (size < minSize) throw refusal(id, `size ${size} is below its minimum of ${minSize}`);
  else if (size < staying) {
    throw refusal(
      id,
      `size ${size} would remove some of the ${staying} machines that were not named for removal`,
    );
  }
  // A set removes a machine only when it has more than its target size.
  if (size > staying && leaving.some(({ isMachine }) => isMachine)) {
    throw refusal(
      id,
      "the set still waits for machines to be provisioned; decrease its target size before you remove nodes",
    );
  }
  const field = spec.machineAllocation === undefined ? "machineClass" : "machineAllocation";
  const annotations = { ...metadata.annotations };
  delete annotations[ANNOTATION_LEAVE_FIRST];
  if (going.length > 0) {
    annotations[ANNOTATION_LEAVE_FIRST] = going.map((member) => member.id).join(",");
  }
  return { spec: { ...spec, [field]: { ...spec[field], machineCount: size } }, annotations };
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
  const taken = new Set(nodes.map(({ metadata }) => metadata.id));
  const run = new Set(
    statuses.filter(({ metadata, spec }) =>
      spec.ready || ANNOTATION_WAS_READY in metadata.annotations
    ).map(({ metadata }) => metadata.id),
  );
  return sets.flatMap((set) => {
    const limits = readAutoscaling(set);
    if (limits === undefined || set.metadata.phase !== "running") return [];
    const isOwn = ({ metadata }: Resource<ResourceType>) =>
      metadata.labels[LABEL_MACHINE_SET] === set.metadata.id;
    const marked = new Set(set.metadata.annotations[ANNOTATION_LEAVE_FIRST]?.split(/[\s,]+/));
    const size = (set.spec.machineAllocation ?? set.spec.machineClass)?.machineCount ?? 0;
    const own = nodes.filter(isOwn);
    const awaited = requests.filter(isOwn).filter(({ spec }) =>
      !taken.has(spec.machineUuid) && spec.stage !== Stage.DEPROVISIONING
    );
    // A removal mark is stale if the set grew again before the machine left.
    const hasSurplus = own.filter(({ metadata }) =>
          metadata.phase === "running"
        ).length + awaited.length > size;
    const members: GroupMember[] = [
      ...own.map(({ metadata: { id, phase, annotations } }) => ({
        id,
        isMachine: true,
        nodeName: names.get(id),
        hasRun: run.has(id),
        isLeaving: phase !== "running" || hasSurplus && marked.has(id),
        isLocked: ANNOTATION_MACHINE_LOCKED in annotations,
      })),
      ...awaited.map(({ metadata: { id }, spec }) => ({
        id,
        isMachine: false,
        isLeaving: hasSurplus && marked.has(id),
        error: spec.stage === Stage.FAILED ? spec.error : "",
      })),
    ];
    return [{ ...limits, id: set.metadata.id, size, set, members }];
  });
}
