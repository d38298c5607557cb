// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which machines are added to a machine set and which are removed from it.
 *
 * A machine stays in its set even if its labels or the machine class change. It is removed only
 * when the set is scaled down, when it is replaced, or when a user removes it.
 *
 * @module
 */

import { about, messageOf, type Reason, withContext } from "../../../lib/base/reason.ts";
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
import { nodesOf, type SetMember } from "./members.ts";
import type { NodeChange } from "./node_port.ts";
import {
  countedMembers,
  isReplaced,
  mayBeReplaced,
  replacementReason,
  replacementsOf,
} from "./replacements.ts";
import type { Supply } from "./supply.ts";
import {
  REMOVAL_ANNOTATIONS,
  scaledDown,
  withoutRemoval,
} from "../../../resources/cluster/node_removal.ts";
import { awaitsConsent, withWipeRecord } from "../../../resources/cluster/wipe_consent.ts";
import { countRemovals } from "./counted_removals.ts";
import { planResize, type Resize, type ResizeFacts } from "./resize.ts";

type SetResource = Resource<typeof MachineSet>;

/** The next step of a removal that is `cleared` cannot be undone. */
export type RemovalStage = "draining" | "drained" | "cleared";

/** The inputs of the decision, besides the machine set. */
export interface AllocationFacts extends DepartureFacts, ResizeFacts {
  readonly nowMs: number;
  /** By how much the clock has jumped, until that time is confirmed. */
  readonly jumpMs?: number | undefined;
  readonly current: Resource<typeof MachineSetAllocation> | undefined;
  /** Why the cluster must not be changed: a lock or an etcd restore. */
  readonly lock: Reason | undefined;
  /** The machines whose replacement auto-repair has asked for. */
  readonly repaired?: ReadonlySet<string>;
  /** Why deletion protection keeps removals from starting. */
  readonly protection?: Reason | undefined;
  readonly supply: Supply;
  /** The removals that have started, and are not marked as irreversible yet. */
  readonly removals: ReadonlyMap<string, RemovalStage>;
  /** The named successors that already belong to a machine set. */
  readonly taken: ReadonlySet<string>;
  /** The remaining time for the client that wrote the set to write its MachineSetNodes, in ms. */
  readonly unsettledMs: number;
}

/** The requeue interval of a waiting set, in ms. It grows while nothing changes. */
const REQUEUE_MS = { least: 1_000, most: 15_000 };

/** How many former machines of a set are stored. */
const MAX_FORMER_MEMBERS = 32;

/** How many more machines a set needs from its machine class. */
export function countMissing(set: SetResource, members: readonly SetMember[]): number {
  const open = replacementsOf(members).filter(({ old, named, successor }) =>
    named === "" && successor === undefined && mayBeReplaced(old)
  );
  const places = sizeOf(set) - countedMembers(members).length;
  return places < 0 ? 0 : places + open.length;
}

function annotating({ id, node }: SetMember, ...keys: readonly string[]): NodeChange {
  const added = Object.fromEntries(keys.map((key) => [key, ""]));
  return { id, annotations: { ...node.metadata.annotations, ...added } };
}

/**
 * Lets removals start, and lets those that are cleared pass their point of no return, unless they
 * await a consent. A lock refuses a deletion, but not a smaller size, whose removals therefore wait here.
 */
function admitting(admitted: readonly SetMember[], facts: AllocationFacts): NodeChange[] {
  return [
    ...admitted.filter(({ node }) =>
      facts.lock === undefined || !(ANNOTATION_SCALED_DOWN in node.metadata.annotations)
    ).map((member) => annotating(member, ANNOTATION_MAY_DRAIN)),
    ...facts.members.filter(({ id, node }) =>
      facts.removals.get(id) === "cleared" && !awaitsConsent(node.metadata, facts.isProtected)
    ).map((member) => annotating(member, ANNOTATION_MAY_DRAIN, ANNOTATION_MAY_LEAVE)),
  ];
}

/** Decides on the next step of a set. */
export function planAllocation(
  set: SetResource,
  facts: AllocationFacts,
): Plan<typeof MachineSetAllocation, readonly NodeChange[]> {
  const { members, removals, current, lock, unsettledMs, nowMs } = facts;
  const resize = planResize(set, facts);
  const departures = planDepartures(set, facts);
  const changes = [
    nodesOf(resize.leaving).map((node) => scaledDown(node, sizeOf(set))),
    nodesOf(resize.returning).map(withoutRemoval),
    // A spare keeps its mark until its surplus is stored, or a crash would let a machine be chosen.
    resize.unnamedSurplus > facts.unnamedSurplus ? [] : members.flatMap(relabellingOf(set, facts)),
  ].find(({ length }) => length > 0) ?? [
    ...admitting(departures.admitted, facts),
    ...lock === undefined ? [...replacing(set, facts), ...growing(set, facts)] : [],
  ];
  const sizing = reasonOf(set, facts, resize);
  const departing = facts.protection ?? departures.reason ??
    (departures.admitted.length > 0 ? lock : undefined);
  const spec = {
    ...specOf(set, facts),
    unnamedSurplus: resize.unnamedSurplus,
    reason: messageOf(sizing),
    departureReason: messageOf(departing),
    departureReasonCode: departing?.code ?? "",
  };
  const waiting = facts.protection ?? sizing ?? departing;
  const isDone = waiting === undefined && changes.length + removals.size + unsettledMs === 0;
  if (isDone && allocationOf(set) === undefined && spec.countedRemovals.length === 0) {
    return { kind: "destroy", reason: "users name the set's machines" };
  }
  const quietMs = nowMs - instantMs(current?.metadata.updated ?? current?.metadata.created);
  const { least, most } = REQUEUE_MS;
  // A drained machine is about to be cleared, which triggers no reconciliation.
  const hasChanged = changes.length > 0 || spec.reason !== current?.spec.reason ||
    removals.values().some((stage) => stage === "drained");
  // Between its removals and its size, a scale-down seems to have named the machines that it keeps.
  const needsBasis = changes.length > 0 || resize.unnamedSurplus < facts.unnamedSurplus;
  return {
    kind: "write",
    spec,
    labels: { [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "" },
    ...(needsBasis ? { action: changes } : {}),
    ...(waiting === undefined ? {} : { waiting }),
    ...(isDone && sizeOf(set) !== Infinity ? {} : {
      retryAfterMs: unsettledMs ||
        (hasChanged ? least : Math.min(most, Math.max(least, quietMs / 4))),
    }),
  };
}

function specOf(set: SetResource, facts: AllocationFacts) {
  const { members, current, misfits, supply, unsettledMs, nowMs } = facts;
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
    isSettling: unsettledMs > 0,
    misfits: [...misfits],
    former: former.slice(-MAX_FORMER_MEMBERS),
    countedRemovals: countRemovals(
      current?.spec.countedRemovals ?? [],
      nodesOf(members),
      nowMs,
      facts.jumpMs,
    ),
  };
}

function reasonOf(
  set: SetResource,
  { members, lock, protection, hold, supply }: AllocationFacts,
  { unnamedSurplus }: Resize,
): Reason | undefined {
  const [size, holders] = [sizeOf(set), countedMembers(members)];
  const count = `${holders.length} of ${size} machines`;
  const shortage = supply.shortage === ""
    ? undefined
    : OperationReason.NotEnoughMachines(supply.shortage);
  if (unnamedSurplus > 0) {
    const locked = holders.filter(({ isLocked }) => isLocked).map(({ id }) => id);
    return withContext(count, OperationReason.MachineSetOversized(listedNames(locked)));
  }
  if (holders.length < size && size !== Infinity) {
    return withContext(
      count,
      lock ?? protection ?? shortage ?? OperationReason.MachineSetScaling("adding machines"),
    );
  }
  const [replacement] = replacementsOf(members);
  if (replacement === undefined) return shortage;
  const [step, blocker] = [replacementReason(replacement), lock ?? hold?.blocker ?? shortage];
  if (replacement.old.isLocked) {
    return about({ ...RolloutReason.MachineLocked(), message: step }, [replacement.old.id]);
  }
  if (replacement.old.riskHold !== undefined) return replacement.old.riskHold;
  return blocker === undefined
    ? OperationReason.MachineSetScaling(step)
    : withContext(step, blocker);
}

/**
 * Updates the label that marks a node as allocated from the class, and removes stale annotations.
 */
function relabellingOf(set: SetResource, { members, unsettledMs, cancelable }: AllocationFacts) {
  const successors = new Set(replacementsOf(members).map(({ successor }) => successor));
  const byId = new Map(members.map((member) => [member.id, member]));
  return (member: SetMember): NodeChange[] => {
    const { node, membership } = member;
    const labels = { ...node.metadata.labels };
    const annotations = { ...node.metadata.annotations };
    if (membership === "staying") {
      if (allocationOf(set) !== undefined) labels[LABEL_FROM_CLASS] = "";
      else if (unsettledMs === 0) delete labels[LABEL_FROM_CLASS];
      const isSpare = cancelable.has(annotations[ANNOTATION_REPLACES] ?? "");
      if (!successors.has(member) && !isSpare) delete annotations[ANNOTATION_REPLACES];
      // Otherwise a named successor would be added again after each removal.
      const named = byId.get(annotations[ANNOTATION_REPLACE] ?? "");
      const isOwn = named?.node.metadata.annotations[ANNOTATION_REPLACES] === member.id;
      if (isOwn && named.membership !== "staying") delete annotations[ANNOTATION_REPLACE];
      for (const key of REMOVAL_ANNOTATIONS) delete annotations[key];
    } else if (ANNOTATION_SCALED_DOWN in annotations) {
      // Only a further growth takes the machine back, and not the removal of another machine.
      annotations[ANNOTATION_SCALED_DOWN] = String(sizeOf(set));
    }
    const isSame = sameRecord(labels, node.metadata.labels) &&
      sameRecord(annotations, node.metadata.annotations);
    return isSame ? [] : [{ id: member.id, labels, annotations }];
  };
}

/** A replacement names its machine already, so its successor is judged when no hold remains. */
function replacing(set: SetResource, facts: AllocationFacts): NodeChange[] {
  return replacementsOf(facts.members)
    .filter((each) => isReplaced(set, each, facts.members) && !isHeld(each.old, facts))
    .map(({ old: { id, node }, successor }) => {
      const consent = facts.repaired?.has(id) ? "auto-repair" : successor && "replacement";
      const { annotations } = withWipeRecord(node.metadata, consent);
      return { id, phase: "tearingDown", annotations };
    });
}

/** A new machine records whose place it takes, so that a cancellation makes no machine leave. */
function growing(set: SetResource, facts: AllocationFacts): NodeChange[] {
  const { members, supply, taken, cancelable } = facts;
  const hasClass = allocationOf(set) !== undefined;
  const labels = {
    [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "",
    [LABEL_MACHINE_SET]: set.metadata.id,
    [isControlPlane(set.metadata) ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE]: "",
    ...(hasClass ? { [LABEL_FROM_CLASS]: "" } : {}),
  };
  const open = replacementsOf(members).filter(({ old, successor }) =>
    successor === undefined && mayBeReplaced(old)
  );
  const free = supply.free.filter((id) => open.every(({ named }) => named !== id));
  const succeeded = new Set(
    countedMembers(members).map(({ node }) => node.metadata.annotations[ANNOTATION_REPLACES]),
  );
  const vacated = [...cancelable.difference(succeeded)].map((id) => ({ old: { id }, named: "" }));
  const successors = [...open, ...vacated].flatMap(({ old, named }) => {
    const id = named || free.shift();
    if (id === undefined || taken.has(id)) return [];
    return { id, labels, annotations: { [ANNOTATION_REPLACES]: old.id } };
  });
  return [...successors, ...free.map((id) => ({ id, labels }))];
}
