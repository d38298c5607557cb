// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the machines that a set loses without a consent. A removal counts until an hour after its
 * end, so a client that waits for each deletion is judged like one that sends them all at once.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Clock, withoutJumpMs } from "../../../lib/base/clock.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type CountedRemoval,
  CountedRemovalSchema,
} from "../../../proto/gen/batuta/membership_pb.ts";
import { MachineRestoreCheck, mayBeMember } from "../../../resources/backup/restore_check.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { verdictOf } from "../../../resources/cluster/wipe_consent.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_SCALED_DOWN,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { wasConfigured } from "../../config/install/installation_plan.ts";
import { lookupsOf } from "../../shared/state_lookups.ts";

/** In a protected cluster, a removal without a plan counts this long after its end. @limit Rollouts */
const COUNTED_REMOVAL_MS = 3_600_000;

/** A sync that has written a machine set deletes its former nodes within this time, in ms. */
const SYNC_MS = 600_000;

/** The clock by which removals stop counting. */
export type LossClock = Pick<Clock, "nowMs" | "jumpMs">;

/** What a machine set has, and has lost without a consent. */
export interface SetLosses {
  readonly set: Metadata;
  /** The nodes that are not being deleted, and whose machines are registered. */
  readonly members: readonly Metadata[];
  /** The members whose Links were deleted. */
  readonly cutOff: readonly Metadata[];
  readonly counted: readonly CountedRemoval[];
  /** Without a jump ahead that is not confirmed. */
  readonly nowMs: number;
}

/** Whether a machine of a class leaves for a smaller size, and not by its name. */
export function isResized({ labels, annotations }: Metadata): boolean {
  return ANNOTATION_SCALED_DOWN in annotations && LABEL_FROM_CLASS in labels;
}

function isOf(node: Metadata, { machine, joinedAt }: CountedRemoval): boolean {
  return node.id === machine && instantMs(node.created) === instantMs(joinedAt);
}

function stillCounts({ leftAt }: CountedRemoval, nowMs: number): boolean {
  return leftAt === undefined || nowMs - instantMs(leftAt) < COUNTED_REMOVAL_MS;
}

/**
 * The removals to store for a set. One that is canceled, held or approved no longer counts. While a jump
 * of the clock is not confirmed, the hour begins by the later time, and ends by the earlier one.
 */
export function countRemovals(
  stored: readonly CountedRemoval[],
  nodes: readonly Metadata[],
  nowMs: number,
  jumpMs = 0,
): CountedRemoval[] {
  const leftAt = timestampFromMs(nowMs - Math.min(jumpMs, 0));
  const ended = stored.filter((each) => !nodes.some((node) => isOf(node, each)))
    .map((each) => ({ ...each, leftAt: each.leftAt ?? leftAt }));
  const running = nodes.filter((node) => verdictOf(node) === "scale-down").map((node) =>
    stored.find((each) => isOf(node, each)) ?? create(CountedRemovalSchema, {
      machine: node.id,
      joinedAt: timestampFromMs(instantMs(node.created)),
      passedAt: timestampFromMs(instantMs(node.updated)),
      isResized: isResized(node),
    })
  );
  return [...ended.filter((each) => stillCounts(each, withoutJumpMs(nowMs, jumpMs))), ...running];
}

/**
 * Whether a set loses all its machines, or at least half of the control planes, if these leave too.
 *
 * A machine that has joined since makes up for an earlier removal. That does not hold for one with
 * which the class has filled the place of a deleted node, while the deletions go on.
 */
export function losesTooMany(losses: SetLosses, leaving: readonly Metadata[]): boolean {
  const { set, members, cutOff, counted, nowMs } = losses;
  const going = new Map([...leaving, ...cutOff].map((node) => [node.id, node]));
  const earlier = counted.filter((each) =>
    stillCounts(each, nowMs) && !going.values().some((node) => isOf(node, each))
  );
  const others = members.filter(({ id }) => !going.has(id));
  const joinedAfter = (removals: readonly CountedRemoval[]): Metadata[] => {
    const sinceMs = Math.min(...removals.map(({ passedAt }) => instantMs(passedAt)));
    return others.filter(({ created }) => instantMs(created) >= sinceMs);
  };
  const deletions = leaving.every(isResized) ? [] : earlier.filter((each) => !each.isResized);
  const refills = joinedAfter(deletions).filter(isFromClass).slice(0, deletions.length);
  const passing = new Set([...refills, ...listTraded(losses, leaving)]);
  const added = joinedAfter(earlier).filter((node) => !passing.has(node));
  const lost = going.size + Math.max(0, earlier.length - added.length);
  return others.length - passing.size <= (isControlPlane(set) ? lost : 0);
}

function isFromClass({ labels }: Metadata): boolean {
  return LABEL_FROM_CLASS in labels;
}

/** A sync that trades listed machines for a class may get new ones before it deletes the old ones. */
function listTraded({ set, members, nowMs }: SetLosses, leaving: readonly Metadata[]): Metadata[] {
  const writtenMs = instantMs(set.updated);
  const isOlder = ({ created }: Metadata): boolean => instantMs(created) < writtenMs;
  const isTraded = nowMs - writtenMs < SYNC_MS && leaving.every(isOlder) &&
    !leaving.some(isResized);
  return isTraded ? members.filter((node) => !isOlder(node) && isFromClass(node)) : [];
}

/** A machine that was never configured has nothing to lose. */
export function mayHaveData(state: StateView, machine: string): boolean {
  return wasConfigured(peekResource(state, ClusterMachineConfigStatus, machine)) ||
    mayBeMember(peekResource(state, MachineRestoreCheck, machine)?.spec);
}

/** Whether a machine has a Link whose deletion has not been accepted. */
export function isRegistered(state: StateView, machine: string): boolean {
  const { find, isLeaving } = lookupsOf(state);
  return find(Link, machine) !== undefined && !isLeaving(Link, machine);
}

/** Reads the losses of a set. */
export function readSetLosses(state: StateView, set: Metadata, clock: LossClock): SetLosses {
  const [nowMs, jumpMs] = [clock.nowMs(), clock.jumpMs?.()];
  const nodes = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.id })
    .map(({ metadata }) => metadata);
  const stored = peekResource(state, MachineSetAllocation, set.id)?.spec.countedRemovals ?? [];
  const { members = [], absent = [] } = Object.groupBy(
    nodes.filter(({ phase }) => phase === "running"),
    ({ id }) => isRegistered(state, id) ? "members" : "absent",
  );
  const cutOff = absent.filter(({ id }) => mayHaveData(state, id));
  const counted = countRemovals(stored, nodes, nowMs, jumpMs);
  return { set, members, cutOff, counted, nowMs: withoutJumpMs(nowMs, jumpMs) };
}
