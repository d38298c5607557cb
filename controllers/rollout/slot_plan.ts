// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Which machines of a set may be changed now.
 *
 * A machine holds one slot for everything that it goes through, from before it is told anything until
 * it is back. Only who works on the machine gives its slot back, by its number, and tells it nothing
 * by that slot from then on. So a slot that is free here is free everywhere, whatever others have read
 * before, and whenever the server is killed.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Plan } from "../../cosi/plan.ts";
import type {
  MachineSetSlotsSpec,
  MachineSlot,
  MachineSlotSchema,
} from "../../proto/gen/batuta/rollout_pb.ts";
import type { MachineSetSlots } from "../../resources/cluster/machine_set_slots.ts";
import type { Hold } from "../../resources/maintenance/hold.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { afterPatience } from "../etcd/overdue.ts";

/** Who works by a slot; empty for the configuration. Stored. */
export type SlotPurpose = "" | "upgrade" | "repair";

/** How a machine of the set stands. */
export interface SlotMember {
  readonly id: string;
  /** It could be told something now; absent where there is nothing, or it is off or locked. */
  readonly wants: "well" | "unwell" | undefined;
  /** What it wants a slot for; the configuration when absent. */
  readonly purpose?: SlotPurpose;
  /** What holds the others does not hold it. */
  readonly isExempt?: boolean;
  /** The number of the slot that was given back last. */
  readonly returned: string | undefined;
  /** It is away after it was told something, and others go on without it. */
  readonly isGone: boolean;
  readonly isConnected: boolean;
  /** It is being taken out of the cluster. */
  readonly isLeaving: boolean;
}

/** What the slots follow from. */
export interface SlotFacts {
  readonly members: readonly SlotMember[];
  readonly current: Pick<MachineSetSlotsSpec, "slots" | "reason" | "lastNumber">;
  /** Machines that may be away at once. */
  readonly limit: number;
  /** The same for upgrades; `limit` when absent. */
  readonly upgradeLimit?: number;
  /** The machines with members of etcd; absent for workers, and before etcd was started. */
  readonly etcd: readonly TalosTarget[] | undefined;
  /** A pause, or a window that is closed: slots are only taken back. */
  readonly hold?: Hold | undefined;
  /** When the slots or their reason last changed. */
  readonly changedMs?: number | undefined;
  readonly nowMs: number;
}

/** Asks etcd whether a slot may change hands. */
export interface EtcdQuestion {
  readonly kind: "returned" | "leaves";
  readonly machine: string;
  /** The machine says that it lacks nothing, so its member has a quorum. */
  readonly isWell?: boolean;
  readonly peers: readonly TalosTarget[];
  /** The slots if the answer is no. */
  readonly slots: readonly MachineSlot[];
}

type SlotInit = MessageInitShape<typeof MachineSlotSchema>;
type SlotPlan = Plan<typeof MachineSetSlots, EtcdQuestion>;

/** Until etcd is asked again, in ms. */
const ASK_AGAIN_MS = 1_000;
/** Until it is looked again whether a machine is still in the way, in ms; news of it come first. */
const LOOK_AGAIN_MS = 30_000;

const FORCE = '"batuta ctl machine replace" gives up a control plane that stays away; ' +
  "its disk keeps the cluster's keys until it is wiped";

/** Takes slots back, and gives out those that are free. */
export function planSlots(facts: SlotFacts): SlotPlan {
  const { current: { slots, reason }, etcd, hold, nowMs, changedMs = nowMs } = facts;
  const ended = slots.find((slot) => hasEnded(slot, findMember(facts, slot.machine)));
  const plan = ended === undefined ? giveOut(facts) : takeBack(ended, facts);
  const isForEtcd = etcd !== undefined && hold === undefined && reason !== "";
  if (!isForEtcd || plan.kind !== "write" || plan.waiting !== reason) return plan;
  return { ...plan, waiting: afterPatience(nowMs - changedMs, reason, FORCE) };
}

function findMember({ members }: SlotFacts, id: string): SlotMember | undefined {
  return members.find((member) => member.id === id);
}

/** A machine that leaves its cluster is told nothing by its slot any more. */
function hasEnded({ number }: MachineSlot, member: SlotMember | undefined): boolean {
  return member === undefined || member.isLeaving || member.returned === String(number);
}

function takeBack(ended: MachineSlot, facts: SlotFacts): SlotPlan {
  const { current, etcd } = facts;
  const { slots, reason } = current;
  const kept = write(current, slots.filter((slot) => slot !== ended), reason);
  const member = findMember(facts, ended.machine);
  // One that is off now, was ill before or waits for a cure proves nothing by its member's health.
  const isProof = member?.isConnected === true && !member.isLeaving && ended.wasWell &&
    member.wants !== "unwell";
  if (etcd === undefined || !isProof) return { ...kept, retryAfterMs: 0 };
  const action = { kind: "returned", machine: ended.machine, peers: etcd, slots } as const;
  return { ...kept, action, waiting: reason, retryAfterMs: ASK_AGAIN_MS };
}

function giveOut(facts: SlotFacts): SlotPlan {
  const { members, current, etcd, nowMs } = facts;
  const { slots, reason } = current;
  const holders = new Set(slots.map(({ machine }) => machine));
  // A machine that is not well takes nothing away by its change, and may be mended by it.
  const wanting = members.filter(({ id, wants }) => wants !== undefined && !holders.has(id))
    .toSorted((a, b) => Number(a.wants === "well") - Number(b.wants === "well"));
  if (wanting.length === 0) return write(current, slots, "");
  const next = wanting.filter(({ isExempt }) => facts.hold === undefined || isExempt);
  if (facts.hold !== undefined && next.length === 0) {
    const { reason: waiting, retryAfterMs } = facts.hold;
    return { ...write(current, slots, waiting), waiting, retryAfterMs };
  }
  const busy = busyMachines(facts);
  const limit = limitFor([...slots, ...next], facts);
  if (busy.length >= limit) {
    const blocked = `${busy.join(", ")} ${busy.length === 1 ? "has" : "have"} to be back first`;
    return { ...write(current, slots, blocked), waiting: blocked, retryAfterMs: LOOK_AGAIN_MS };
  }
  const given = next.slice(0, etcd === undefined ? limit - busy.length : 1)
    .map(({ id, wants, purpose }, index) => ({
      ...(purpose ? { purpose } : {}),
      machine: id,
      wasWell: wants === "well",
      since: timestampFromMs(nowMs),
      number: current.lastNumber + BigInt(index + 1),
    }));
  const plan = write(current, [...slots, ...given], "");
  const [first] = next;
  if (etcd === undefined || first === undefined) {
    return given.length < wanting.length ? { ...plan, retryAfterMs: 0 } : plan;
  }
  return {
    ...plan,
    action: {
      kind: "leaves",
      machine: first.id,
      isWell: first.wants === "well",
      peers: etcd,
      slots,
    },
    waiting: reason === "" ? `etcd is asked whether it can do without ${first.id}` : reason,
    retryAfterMs: ASK_AGAIN_MS,
  };
}

/** Where upgrades and other changes meet in a set, the stricter strategy holds. */
function limitFor(
  changes: readonly { readonly purpose?: string }[],
  { limit, upgradeLimit = limit }: SlotFacts,
): number {
  return Math.min(...changes.map(({ purpose }) => purpose === "upgrade" ? upgradeLimit : limit));
}

/** The machines that nobody else may be away beside. */
function busyMachines({ members, current: { slots }, etcd }: SlotFacts): string[] {
  const gone = new Set(members.filter(({ isGone }) => isGone).map(({ id }) => id));
  const held = slots.map(({ machine }) => machine).filter((machine) => !gone.has(machine));
  // A control plane that leaves takes its member of etcd with it.
  const leaving = etcd === undefined
    ? []
    : members.filter(({ isLeaving, isConnected }) => isLeaving && isConnected);
  return [...new Set([...held, ...leaving.map(({ id }) => id)])];
}

function write(
  { lastNumber }: SlotFacts["current"],
  slots: readonly SlotInit[],
  reason: string,
): { kind: "write"; spec: { slots: SlotInit[]; reason: string; lastNumber: bigint } } {
  const numbers = slots.map(({ number = 0n }) => number);
  const last = numbers.reduce((high, number) => number > high ? number : high, lastNumber);
  return { kind: "write", spec: { slots: [...slots], reason, lastNumber: last } };
}
