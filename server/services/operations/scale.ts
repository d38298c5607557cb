// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the changes that scale a cluster, or move workers between its sets. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { nodesOf, type SetMember } from "../../../controllers/clusters/allocation/members.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata, type StateView } from "../../../lib/cosi/typed.ts";
import type { ScaleOperation } from "../../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { withoutRemoval } from "../../../resources/cluster/node_removal.ts";
import { allocationOf, sizeOf, surplusOf } from "../../../resources/cluster/set_allocation.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { findSet, lookUpSet, namesOfSets } from "../../../resources/cluster/set_names.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import {
  claimNamed,
  type Inventory,
  pickFree,
} from "../../../resources/templates/free_machines.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { autoscaling, checkRemovable, deleting, resizing } from "./resize.ts";
import { type ClusterFacts, membersOf, refusalOfSet, type SetResource } from "./scale_facts.ts";
import { chooseLeaving } from "../../../controllers/clusters/allocation/resize.ts";
import { countedMembers } from "../../../controllers/clusters/allocation/replacements.ts";

/** The machines that can join, which are read only if a set needs some. */
export type FreeMachines = () => Promise<Inventory>;

interface Scaling extends ClusterFacts {
  readonly request: ScaleOperation;
  readonly inventory: FreeMachines;
  /** The machines that this operation has chosen. */
  readonly taken: Set<string>;
}

const CONTROL_PLANES = "control-planes";
const NEEDS_CONTROL_PLANE =
  'a cluster needs a control plane; to delete it, use "batuta ctl cluster delete"';

function nodeChange(verb: "create" | "update", metadata: Metadata): Change {
  return changeMessageOf({ verb, resource: draftOf(MachineSetNode, metadata, { spec: {} }) });
}

function stayingOf(facts: ClusterFacts, set: SetResource): SetMember[] {
  return membersOf(facts, set).filter(({ membership }) => membership === "staying");
}

function newSet({ cluster: { metadata: { id } } }: ClusterFacts, word: string): SetResource {
  const name = word.startsWith(`${id}-`) ? word.slice(id.length + 1) : word;
  const role = name === CONTROL_PLANES ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
  const labels = { [LABEL_CLUSTER]: id, [role]: "" };
  return {
    metadata: { ...newMetadata(MachineSet, `${id}-${name}`), labels },
    spec: create(MachineSet.schema, { updateStrategy: Strategy.Rolling }),
  };
}

/** The named set, or the only set of workers. A cluster without workers gets a new set. */
function chooseSet(scaling: Scaling): SetResource {
  const { cluster: { metadata: { id } }, sets, request } = scaling;
  const name = request.set.trim();
  const workers = sets.filter(({ metadata }) => !isControlPlane(metadata));
  if (name !== "") {
    const mayCreate = request.createSet || workers.length === 0 && name === "workers";
    return mayCreate ? lookUpSet(sets, id, name) ?? newSet(scaling, name) : findSet(sets, id, name);
  }
  if (workers.length <= 1) return workers[0] ?? newSet(scaling, "workers");
  throw new CodedError(
    "invalidArgument",
    `Cannot scale the workers of cluster "${id}": choose one of ${namesOfSets(workers)} with --set`,
  );
}

function creating({ sets }: ClusterFacts, set: SetResource): Change[] {
  if (sets.includes(set)) return [];
  return [changeMessageOf({ verb: "create", resource: draftOf(MachineSet, set.metadata, set) })];
}

function joining({ metadata }: SetResource, ids: readonly string[]): Change[] {
  const labels = {
    [LABEL_CLUSTER]: metadata.labels[LABEL_CLUSTER] ?? "",
    [LABEL_MACHINE_SET]: metadata.id,
    [isControlPlane(metadata) ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE]: "",
  };
  return ids.map((id) => nodeChange("create", { ...newMetadata(MachineSetNode, id), labels }));
}

async function toSize(scaling: Scaling, set: SetResource, size: number): Promise<Change[]> {
  const { cluster, request: { selector, machineClass, createSet }, taken } = scaling;
  if (size === 0 && isControlPlane(set.metadata)) throw refusalOfSet(set, NEEDS_CONTROL_PLANE);
  const members = membersOf(scaling, set);
  const count = size - countedMembers(members).length;
  const movable = chooseLeaving(set, members, -count);
  if (movable.length < -count) {
    throw refusalOfSet(
      set,
      `${-count} of its machines must leave, but only ${movable.length} are not locked`,
    );
  }
  const name = machineClass || allocationOf(set)?.name;
  if (name !== undefined) {
    if (selector !== "") {
      throw refusalOfSet(set, `class "${name}" picks its machines, so omit --selector`);
    }
    // The change set chooses the machines for a new size, but not those of an earlier surplus.
    const isOversized = surplusOf(set, nodesOf(members)) > 0;
    return [...resizing(scaling, set, size, name), ...isOversized ? deleting(movable.flat()) : []];
  }
  if (size === Infinity) {
    throw refusalOfSet(set, "it has no machine class whose machines it could take");
  }
  if (count <= 0) {
    return [...createSet ? creating(scaling, set) : [], ...deleting(movable.flat())];
  }
  const label = settingsOf(cluster.metadata).failureDomain;
  const present = countedMembers(members).map(({ domain = "" }) => domain);
  const demand = {
    count,
    spread: label === undefined ? undefined : { label, present },
    selector: selector || undefined,
    talos: cluster.spec.talosVersion,
    contract: scaling.contract,
    role: set.metadata.id,
  };
  return [
    ...creating(scaling, set),
    ...joining(set, pickFree(await scaling.inventory(), demand, taken)),
  ];
}

function refuseClass(set: SetResource, advice: string): void {
  const allocation = allocationOf(set);
  if (allocation === undefined) return;
  throw refusalOfSet(set, `class "${allocation.name}" picks its machines; ${advice}`);
}

/** Adding a machine that is being removed cancels its removal. */
async function adding(scaling: Scaling, set: SetResource, ids: Set<string>): Promise<Change[]> {
  if (ids.size === 0) return [];
  refuseClass(set, "label the machine to match the class, and raise the size");
  const present = membersOf(scaling, set).filter(({ id }) => ids.has(id));
  const missing = [...ids.difference(new Set(present.map(({ id }) => id)))];
  if (missing.length > 0) claimNamed(await scaling.inventory(), missing, scaling.taken);
  return [
    ...present.filter(({ membership }) => membership !== "staying")
      .map(({ node }) => nodeChange("update", withoutRemoval(node.metadata))),
    ...joining(set, missing),
  ];
}

function getStaying(
  { cluster, members }: ClusterFacts,
  verb: string,
  ids: Set<string>,
): SetMember[] {
  return [...ids].map((id) => {
    const member = members.find((each) => each.id === id && each.membership === "staying");
    if (member !== undefined) return member;
    throw new CodedError(
      "notFound",
      `Cannot ${verb} machine "${id}": it is not in cluster "${cluster.metadata.id}", or is already leaving`,
    );
  });
}

/** The rules of a MachineSetNode decide whether it may move. */
function moving(scaling: Scaling, set: SetResource, ids: Set<string>): Change[] {
  if (ids.size > 0) refuseClass(set, "move the machine to a set without a class");
  return getStaying(scaling, "move", ids).flatMap(({ node: { metadata } }) => {
    if (metadata.labels[LABEL_MACHINE_SET] === set.metadata.id) return [];
    const { [LABEL_FROM_CLASS]: _, ...labels } = metadata.labels;
    return nodeChange("update", {
      ...metadata,
      labels: { ...labels, [LABEL_MACHINE_SET]: set.metadata.id },
    });
  });
}

function removing(scaling: Scaling, ids: Set<string>, growing: SetResource | undefined): Change[] {
  const named = getStaying(scaling, "remove", ids);
  return scaling.sets.flatMap((set) => {
    const staying = stayingOf(scaling, set);
    const leaving = staying.filter((member) => named.includes(member));
    if (leaving.length === 0) return [];
    checkRemovable(scaling, set, leaving);
    if (isControlPlane(set.metadata) && leaving.length === staying.length && set !== growing) {
      throw refusalOfSet(set, NEEDS_CONTROL_PLANE);
    }
    if (allocationOf(set) === undefined) return deleting(leaving);
    if (sizeOf(set) === Infinity) {
      throw refusalOfSet(
        set,
        "it takes every machine of its class, so it would take the machine again; give it a size first",
      );
    }
    const size = Math.min(sizeOf(set), countedMembers(staying).length - leaving.length);
    return [...resizing(scaling, set, size), ...deleting(leaving)];
  });
}

/** Reads the named machines, and refuses a request whose parts contradict each other. */
function readMachines(request: ScaleOperation): Record<"add" | "remove" | "move", Set<string>> {
  const read = (words: readonly string[]) => new Set(words.map((id) => parseMachineId(id) ?? id));
  const [add, remove, move] = [read(request.add), read(request.remove), read(request.move)];
  const [both] = add.union(move).intersection(remove);
  const { controlPlanes, workers, takeAll, autoscaleBy, machineClass } = request;
  const sizes = [workers !== undefined, takeAll, autoscaleBy !== undefined].filter(Boolean).length;
  const hasSize = sizes > 0 || controlPlanes !== undefined;
  const named = add.size + move.size + (autoscaleBy === undefined ? remove.size : 0);
  const fault = both !== undefined
    ? `both add and remove machine "${both}"`
    : sizes > 1 || hasSize && named > 0
    ? "scale to a size together with another size or with named machines"
    : machineClass !== "" && (!hasSize || controlPlanes !== undefined && sizes > 0)
    ? "set a machine class without the size of exactly one set"
    : !hasSize && named === 0 && !request.createSet
    ? "scale without a size or a machine"
    : undefined;
  if (fault !== undefined) throw new CodedError("invalidArgument", `Cannot ${fault}`);
  return { add, remove, move };
}

/** The changes that scale a cluster. Named machines join before others leave. */
export async function planScaling(
  facts: ClusterFacts,
  request: ScaleOperation,
  inventory: FreeMachines,
): Promise<Change[]> {
  const { controlPlanes, workers, takeAll, autoscaleBy, createSet } = request;
  const { add, remove, move } = readMachines(request);
  const scaling = { ...facts, request, inventory, taken: new Set<string>() };
  if (autoscaleBy !== undefined) {
    return autoscaling(facts, chooseSet(scaling), autoscaleBy, [...remove]);
  }
  const changes: Change[] = [];
  if (controlPlanes !== undefined) {
    const set = facts.sets.find(({ metadata }) => isControlPlane(metadata)) ??
      (createSet
        ? newSet(facts, CONTROL_PLANES)
        : findSet(facts.sets, facts.cluster.metadata.id, CONTROL_PLANES));
    changes.push(...await toSize(scaling, set, controlPlanes));
  }
  if (workers !== undefined || takeAll) {
    const set = chooseSet(scaling);
    if (isControlPlane(set.metadata) && !takeAll) {
      throw refusalOfSet(set, "use --control-planes for its size");
    }
    changes.push(...await toSize(scaling, set, workers ?? Infinity));
  }
  const hasSize = controlPlanes !== undefined || workers !== undefined || takeAll;
  if (hasSize) return changes;
  if (add.size + move.size === 0 && !createSet) return removing(scaling, remove, undefined);
  const set = chooseSet(scaling);
  return [
    ...creating(scaling, set),
    ...await adding(scaling, set, add),
    ...moving(scaling, set, move),
    ...removing(scaling, remove, add.size > 0 ? set : undefined),
  ];
}

/** Returns a check that no other client has removed the control planes that these changes keep. */
export function keepsControlPlane(
  state: StateView,
  { cluster, members }: ClusterFacts,
  changes: readonly Change[],
): () => void {
  const deleted = new Set(changes.map(({ ref }) => ref?.id));
  const planes = nodesOf(members).filter((node) =>
    isControlPlane(node) && node.phase === "running"
  );
  const kept = planes.filter(({ id }) => !deleted.has(id));
  return () => {
    // Changes that keep none add a new one.
    if (kept.length === 0 || kept.length === planes.length) return;
    if (kept.some((node) => state.peek(node)?.metadata.phase === "running")) return;
    throw new CodedError(
      "aborted",
      `Cannot scale cluster "${cluster.metadata.id}": its other control planes were removed meanwhile`,
    );
  };
}
