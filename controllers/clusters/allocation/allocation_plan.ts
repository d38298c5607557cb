// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which machines are added to a machine set and which are removed from it.
 *
 * A machine stays in its set even if its labels or the machine class change. It is removed only
 * when the set is scaled down, when it is replaced, or when a user removes it.
 *
 * @module
 */

import { messageOf, type Reason, withContext } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";
import type { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  ANNOTATION_SCALED_DOWN,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { type DepartureFacts, isHeld, planDepartures } from "./departures.ts";
import { inLeavingOrder, type SetMember } from "./members.ts";
import type { NodeMarks } from "./node_port.ts";
import { countedMembers, isReplaced, replacementReason, replacementsOf } from "./replacements.ts";
import type { Supply } from "./supply.ts";
import {
  isRemovalCancelable,
  REMOVAL_ANNOTATIONS,
  withoutRemoval,
} from "../../../resources/cluster/node_removal.ts";

type SetResource = Resource<typeof MachineSet>;

/** The next step of a removal that is `cleared` cannot be undone. */
export type RemovalStage = "draining" | "drained" | "cleared";

/** The inputs of the decision, besides the machine set. */
export interface AllocationFacts extends DepartureFacts {
  readonly current: Resource<typeof MachineSetAllocation> | undefined;
  /** Why the cluster must not be changed: a lock or an etcd restore. */
  readonly lock: Reason | undefined;
  readonly supply: Supply;
  readonly misfits: readonly string[];
  /** The removals that have started, and are not marked as irreversible yet. */
  readonly removals: ReadonlyMap<string, RemovalStage>;
  /** The named successors that already belong to a machine set. */
  readonly taken: ReadonlySet<string>;
  /** The remaining time for the client that wrote the set to write its MachineSetNodes, in ms. */
  readonly unsettledMs: number;
}

/** A write of a MachineSetNode. */
export type NodeChange =
  | { readonly kind: "create"; readonly id: string; readonly marks: NodeMarks }
  | {
    readonly kind: "edit" | "remove";
    readonly node: SetMember["node"];
    readonly marks?: NodeMarks;
  };

/** The requeue interval of a waiting set, in ms. It grows while nothing changes. */
const REQUEUE_MS = { least: 1_000, most: 15_000 };

/** How many former machines of a set are stored. */
const MAX_FORMER_MEMBERS = 32;

/** How many more machines a set needs from its machine class. */
export function countMissing(set: SetResource, members: readonly SetMember[]): number {
  if (allocationOf(set) === undefined) return 0;
  const open = replacementsOf(members).filter(({ old, named, successor }) =>
    named === "" && successor === undefined && !old.isLocked
  );
  const places = sizeOf(set) - countedMembers(members).length;
  return places < 0 ? 0 : places + open.length;
}

/** The machines that a set takes back, because it has grown again since it has removed them. */
export function listReturning(
  set: SetResource,
  { members, misfits }: Pick<AllocationFacts, "members" | "misfits">,
): SetMember[] {
  const places = allocationOf(set) === undefined ? 0 : sizeOf(set) - countedMembers(members).length;
  return members.filter(({ id, isConnected, node: { metadata } }) =>
    ANNOTATION_SCALED_DOWN in metadata.annotations && isRemovalCancelable(metadata) &&
    isConnected && !misfits.includes(id)
  ).slice(0, Math.max(0, places));
}

function annotating({ node }: SetMember, ...keys: readonly string[]) {
  const added = Object.fromEntries(keys.map((key) => [key, ""]));
  return { node, marks: { annotations: { ...node.metadata.annotations, ...added } } };
}

/** Decides on the next step of a set. */
export function planAllocation(
  set: SetResource,
  facts: AllocationFacts,
): Plan<typeof MachineSetAllocation, readonly NodeChange[]> {
  const { members, removals, current, lock, unsettledMs, nowMs } = facts;
  const relabelled = members.flatMap(relabellingOf(set, facts));
  const departures = planDepartures(set, facts);
  const admissions = [
    ...departures.admitted.map((member) => annotating(member, ANNOTATION_MAY_DRAIN)),
    ...members.filter(({ id }) => removals.get(id) === "cleared")
      .map((member) => annotating(member, ANNOTATION_MAY_LEAVE)),
  ].map((edit): NodeChange => ({ kind: "edit", ...edit }));
  const returns = listReturning(set, facts).filter(({ id }) => removals.get(id) !== "cleared")
    .map(({ node }): NodeChange => {
      const { phase, annotations } = withoutRemoval(node.metadata);
      return { kind: "edit", node, marks: { phase, annotations } };
    });
  const resizing = lock === undefined ? [...shrinking(set, facts), ...growing(set, facts)] : [];
  const changes = [relabelled, returns].find(({ length }) => length > 0) ??
    [...admissions, ...resizing];
  const sizing = reasonOf(set, facts);
  const spec = {
    ...specOf(set, facts),
    reason: messageOf(sizing),
    departureReason: messageOf(departures.reason),
    departureReasonCode: departures.reason?.code ?? "",
  };
  const waiting = sizing ?? departures.reason;
  const isDone = waiting === undefined && changes.length + removals.size + unsettledMs === 0;
  if (isDone && allocationOf(set) === undefined) {
    return { kind: "destroy", reason: "users name the set's machines" };
  }
  const quietMs = nowMs - instantMs(current?.metadata.updated ?? current?.metadata.created);
  const { least, most } = REQUEUE_MS;
  // A drained machine is about to be cleared, which triggers no reconciliation.
  const hasChanged = changes.length > 0 || spec.reason !== current?.spec.reason ||
    removals.values().some((stage) => stage === "drained");
  return {
    kind: "write",
    spec,
    labels: { [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "" },
    ...(changes.length === 0 ? {} : { action: changes }),
    ...(waiting === undefined ? {} : { waiting }),
    ...(isDone && sizeOf(set) !== Infinity ? {} : {
      retryAfterMs: unsettledMs ||
        (hasChanged ? least : Math.min(most, Math.max(least, quietMs / 4))),
    }),
  };
}

function specOf(set: SetResource, facts: AllocationFacts) {
  const { members, current, misfits, supply, unsettledMs } = facts;
  const isFixed = allocationOf(set) !== undefined && sizeOf(set) !== Infinity;
  const fromClass = replacementsOf(members).filter(({ named }) => named === "");
  const gone = members.filter(({ membership }) => membership !== "staying").map(({ id }) => id);
  const former = [...(current?.spec.former ?? []).filter((id) => !gone.includes(id)), ...gone];
  return {
    wanted: isFixed ? Math.min(sizeOf(set) + fromClass.length, 2 ** 32 - 1) : 0,
    // An unlimited set that has not searched for machines yet must not appear complete.
    missing: isFixed
      ? countMissing(set, members) - supply.free.length
      : Number(sizeOf(set) > 0 && unsettledMs > 0),
    misfits: [...misfits],
    former: former.slice(-MAX_FORMER_MEMBERS),
  };
}

function reasonOf(
  set: SetResource,
  { members, lock, hold, supply }: AllocationFacts,
): Reason | undefined {
  const [size, holders] = [sizeOf(set), countedMembers(members)];
  const count = `${holders.length} of ${size} machines`;
  const shortage = supply.shortage === ""
    ? undefined
    : OperationReason.NotEnoughMachines(supply.shortage);
  if (allocationOf(set) !== undefined && holders.length > size) {
    const locked = holders.filter(({ isLocked }) => isLocked).map(({ id }) => id);
    const why = locked.length === holders.length
      ? {
        ...RolloutReason.MachineLocked(),
        message: `locked machines cannot be removed: ${listedNames(locked)}`,
      }
      : OperationReason.MachineSetScaling("removing machines according to the delete strategy");
    return withContext(count, lock ?? hold?.blocker ?? why);
  }
  if (holders.length < size && size !== Infinity) {
    return withContext(
      count,
      lock ?? shortage ?? OperationReason.MachineSetScaling("adding machines"),
    );
  }
  const [replacement] = replacementsOf(members);
  if (replacement === undefined) return shortage;
  const [step, blocker] = [replacementReason(replacement), lock ?? hold?.blocker ?? shortage];
  return blocker === undefined
    ? OperationReason.MachineSetScaling(step)
    : withContext(step, blocker);
}

/**
 * Updates the label that marks a node as allocated from the class, and removes stale annotations.
 */
function relabellingOf(set: SetResource, { members, unsettledMs }: AllocationFacts) {
  const successors = new Set(replacementsOf(members).map(({ successor }) => successor));
  return (member: SetMember): NodeChange[] => {
    const { node, membership } = member;
    const labels = { ...node.metadata.labels };
    const annotations = { ...node.metadata.annotations };
    if (membership === "staying") {
      if (allocationOf(set) !== undefined) labels[LABEL_FROM_CLASS] = "";
      else if (unsettledMs === 0) delete labels[LABEL_FROM_CLASS];
      if (!successors.has(member)) delete annotations[ANNOTATION_REPLACES];
      // Otherwise a named successor would be added again after each removal.
      const named = members.find(({ id }) => id === annotations[ANNOTATION_REPLACE]);
      const isOwn = named?.node.metadata.annotations[ANNOTATION_REPLACES] === member.id;
      if (isOwn && named.membership !== "staying") delete annotations[ANNOTATION_REPLACE];
      for (const key of REMOVAL_ANNOTATIONS) delete annotations[key];
    }
    const isSame = sameRecord(labels, node.metadata.labels) &&
      sameRecord(annotations, node.metadata.annotations);
    return isSame && node.metadata.owner === ""
      ? []
      : [{ kind: "edit", node, marks: { labels, annotations } }];
  };
}

/** The whole surplus is chosen at once. A hold delays a removal, but never its recording. */
function shrinking(set: SetResource, { members, misfits, hold }: AllocationFacts): NodeChange[] {
  const chosen = replacementsOf(members).filter((each) => isReplaced(set, each, members)).map((
    { old },
  ) => old);
  const holders = countedMembers(members);
  const surplus = allocationOf(set) === undefined || chosen.length > 0
    ? 0
    : Math.max(0, holders.length - sizeOf(set));
  const movable = surplus === 0 ? [] : holders.filter(({ isLocked }) => !isLocked);
  return [
    ...chosen.filter((member) => !isHeld(member, { hold })).map(({ node }) => ({ node })),
    ...inLeavingOrder(set, movable, misfits).slice(0, surplus)
      .map((member) => annotating(member, ANNOTATION_SCALED_DOWN)),
  ].map((change) => ({ kind: "remove", ...change }));
}

function growing(set: SetResource, { members, supply, taken }: AllocationFacts): NodeChange[] {
  const hasClass = allocationOf(set) !== undefined;
  const labels = {
    [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "",
    [LABEL_MACHINE_SET]: set.metadata.id,
    [isControlPlane(set.metadata) ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE]: "",
    ...(hasClass ? { [LABEL_FROM_CLASS]: "" } : {}),
  };
  const open = replacementsOf(members).filter(({ old, successor }) =>
    successor === undefined && !old.isLocked
  );
  const free = supply.free.filter((id) => open.every(({ named }) => named !== id));
  const changes: NodeChange[] = [];
  for (const { old, named } of open) {
    const id = named || free.shift();
    if (id === undefined || taken.has(id)) continue;
    changes.push({
      kind: "create",
      id,
      marks: { labels, annotations: { [ANNOTATION_REPLACES]: old.id } },
    });
  }
  return [...changes, ...free.map((id): NodeChange => ({ kind: "create", id, marks: { labels } }))];
}
