// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines of a set that wait for a rollout slot, and the order in which they get one. @module */

import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type {
  MachineSlot,
  OutcomeBaseline,
  SlotWait,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Hold } from "../../../resources/maintenance/hold.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { describeFindings, type Finding, servesApi } from "../../safety/evidence/checks.ts";
import { CONFIG_PURPOSE, type SlotPurpose } from "../../safety/guards/slot_state.ts";
import { revertsWave, selectWave, type WaveMember } from "./waves.ts";
import { RECENT } from "../observer/changes.ts";

/** The state of one machine of the set. */
export interface SlotMember extends WaveMember {
  /**
   * Set if the machine requests a slot: `HEALTHY` if Talos reports it as ready.
   * Absent if it requests none, for example while it is unreachable or locked.
   */
  readonly slotRequest: SlotRequest | undefined;
  /** The operation that the slot is requested for; absent for a configuration change. */
  readonly purpose?: SlotPurpose;
  /** The machine can return its slot, but gets none. */
  readonly hold?: Pick<Hold, "blocker" | "retryAfterMs"> | undefined;
  /** The number of the slot that it returned last. */
  readonly returned: bigint | undefined;
  /** The machine did not come back after a change, and the rollout continues without it. */
  readonly isSkipped: boolean;
  /** By `evidence/condition.ts`. */
  readonly isBroken?: boolean;
  /** It has never been ready in this cluster. */
  readonly isNew?: boolean;
  /** It waits for the disruption budget, and may be waiting for the fix of another machine. */
  readonly isWaiting?: boolean;
  /** Its operation has not cordoned the node yet, because it has no budget slot. */
  readonly isUnstarted?: boolean;
  /** Its change needs no reboot, and a machine whose change does has returned its slot. */
  readonly goesFirst?: boolean;
  /** The newest version that the machine may have received. */
  readonly sentVersion?: number;
}

/** A machine that fails a health check that it passed before its change. */
export interface Regression {
  readonly machine: string;
  /** Names the change, for example `the Talos upgrade to v1.13.9`. */
  readonly change: string;
  readonly findings: readonly Finding[];
  /** The failure may be a normal restart, of this machine's components or of an API server. */
  readonly isRecent?: boolean;
}

/** The inputs of the slot plan. */
export interface SlotFacts {
  readonly members: readonly SlotMember[];
  readonly current: {
    readonly slots: readonly MachineSlot[];
    readonly changed?: readonly MachineSlot[];
    readonly reboots?: readonly string[];
    readonly rebooted?: readonly MachineSlot[];
    readonly stoppedSlots?: Readonly<Record<string, string>>;
    readonly reason: string;
    readonly reasonCode?: string;
    readonly reasonSubjects?: string[];
    readonly wait?: SlotWait;
    readonly lastNumber: bigint;
  };
  /** How many machines may be down at once. */
  readonly limit: number;
  /** A configuration change goes to one machine before the others get it. */
  readonly hasCanary?: boolean;
  /** The disruption budget that the user has set. */
  readonly maxUnavailable?: number | undefined;
  /** The limit for upgrades; `limit` when absent. */
  readonly upgradeLimit?: number;
  /** The requested reboots that ask for a slot or hold one, oldest first. */
  readonly reboots?: readonly Pick<SlotMember, "id" | "isBroken">[];
  /** The limit for them; `limit` when absent. */
  readonly rebootLimit?: number;
  /** The machines with etcd members; absent for workers, and before etcd was bootstrapped. */
  readonly etcd: readonly TalosTarget[] | undefined;
  /** More machines will request a slot for the same rollout, although none does now. */
  readonly isOngoing?: boolean;
  /** A Talos upgrade continues in some set, which rechecks the upgraded machines of this one. */
  readonly isClusterUpgrading?: boolean;
  /** The failed checks of machines that may be next. Only these machines get a slot. */
  readonly baselines?: ReadonlyMap<string, readonly Finding[]>;
  /** What works on the machines in `baselines`. */
  readonly outcomes?: ReadonlyMap<string, OutcomeBaseline | undefined>;
  /** The machines in `baselines` whose failures are too recent to be tolerated. */
  readonly unsettled?: readonly string[];
  /** The regressions of machines that hold a slot or were already changed. */
  readonly regressions?: readonly Regression[];
  /** By waiting machine, the machine of another set on which its rollout has failed. */
  readonly stoppedBy?: ReadonlyMap<string, Regression>;
  /** The machines of the cluster that are unhealthy after their reboot. They stop only reboots. */
  readonly failedReboots?: readonly Regression[];
  readonly nowMs: number;
}

/** The machines that request a slot and have none. The most broken machine is first. */
export function queueOf(facts: SlotFacts): SlotMember[] {
  const holders = new Set(facts.current.slots.map(({ machine }) => machine));
  const regressed = new Set(facts.regressions?.map(({ machine }) => machine));
  const rankOf = ({ id, slotRequest, goesFirst }: SlotMember): number => {
    const findings = facts.baselines?.get(id) ?? [];
    return [
      regressed.has(id),
      findings.some(({ check }) => check === "etcd"),
      findings.some(({ check }) => check === "kube-apiserver-readyz"),
      slotRequest === SlotRequest.UNHEALTHY,
      goesFirst,
      true,
    ].indexOf(true);
  };
  return facts.members.filter(({ id, slotRequest }) =>
    slotRequest !== undefined && !holders.has(id)
  )
    .map((member) => ({ member, rank: rankOf(member) }))
    .sort((a, b) => a.rank - b.rank).map(({ member }) => member);
}

/** The slot holders that a stop can still spare. A machine that was changed before may need its fix. */
export function listUnstarted(
  { members, current: { slots, changed = [] } }: SlotFacts,
): SlotMember[] {
  const purposes = new Map(slots.map(({ machine, purpose }) => [machine, purpose]));
  for (const { machine } of changed) purposes.delete(machine);
  return members.flatMap((member) => {
    const purpose = purposes.get(member.id);
    const isChange = purpose === CONFIG_PURPOSE || purpose === "upgrade";
    return member.isUnstarted && isChange ? { ...member, purpose } : [];
  });
}

/** Names the machine, its change and its failed checks. */
export function describeRegression({ machine, change, findings }: Regression): string {
  return `${machine} is unhealthy after ${change}: ${describeFindings(findings)}`;
}

/** The machines that count against the limit. */
export function busyMachines(
  { members, current: { slots, reboots = [] }, etcd }: SlotFacts,
): string[] {
  const gone = new Set(members.filter(({ isSkipped }) => isSkipped).map(({ id }) => id));
  const held = slots.map(({ machine }) => machine).filter((machine) => !gone.has(machine));
  // A control plane that leaves takes its etcd member with it.
  const leaving = etcd === undefined
    ? []
    : members.filter(({ isLeaving, isConnected, isWaiting }) =>
      isLeaving && isConnected && !isWaiting
    );
  return [...new Set([...held, ...reboots, ...leaving.map(({ id }) => id)])];
}

/** The first machine that passed the health gate in this rollout and has become unhealthy since. */
export function findStop({ regressions, current }: SlotFacts): Regression | undefined {
  return regressions?.find(({ machine }) => !current.slots.some((s) => s.machine === machine));
}

/** The same for a broken machine, which may itself be why a health check of the cluster fails. */
export function findStopOfBroken(facts: SlotFacts): Regression | undefined {
  const isOfCluster = ({ findings }: Regression): boolean =>
    findings.length > 0 &&
    findings.every(({ check }) => check === "health-checks");
  const regressions = (facts.regressions ?? []).filter((each) => !isOfCluster(each));
  return findStop({ ...facts, regressions });
}

/** A worker that has never been ready may have joined with the same fault, and has no pods to lose. */
function failedToJoin({ isBroken, isNew }: SlotMember, { etcd }: SlotFacts): boolean {
  return Boolean(isBroken && isNew) && etcd === undefined;
}

/** The queue without the machines that a pause, a window or a stopped rollout holds. */
export function allowedOf(facts: SlotFacts): SlotMember[] {
  const regressed = new Set(facts.regressions?.map(({ machine }) => machine));
  const [stop, stopOfBroken] = [findStop(facts), findStopOfBroken(facts)];
  const isStopped = ({ id, isBroken }: SlotMember) =>
    (isBroken ? stopOfBroken : stop) !== undefined || facts.stoppedBy?.has(id);
  // A stopped rollout changes only the machines that it broke: the change may be their fix.
  const mayNeedFix = (member: SlotMember) =>
    regressed.has(member.id) || member.purpose === "repair" || failedToJoin(member, facts);
  return queueOf(facts).filter((member) =>
    member.hold === undefined && (!isStopped(member) || mayNeedFix(member))
  );
}

/** The machines that may get a slot now, in order, before etcd is asked. */
export function candidatesOf(facts: SlotFacts): SlotMember[] {
  const { members, current: { reboots = [], ...current } } = facts;
  const allowed = allowedOf(facts);
  const next = selectNext(allowed, facts);
  if (next.length > 0) return next;
  // A reboot or a removal may be unable to finish without a fix. The etcd mutex guards the quorum.
  const fixes = allowed.filter(({ id, isBroken }) => isBroken || reboots.includes(id));
  const staying = members.filter(({ isLeaving }) => !isLeaving);
  const isBlocked = reboots.length > 0 || staying.length < members.length;
  return isBlocked ? selectNext(fixes, { ...facts, members: staying, current }) : [];
}

function selectNext(allowed: readonly SlotMember[], facts: SlotFacts): SlotMember[] {
  const { current: { slots }, limit, upgradeLimit = limit, etcd } = facts;
  const regressions = new Map(facts.regressions?.map((each) => [each.machine, each.findings]));
  // The machines that a wave has broken are down anyway.
  const reverted = allowed.filter(({ id, isBroken, findChange }) =>
    isBroken && regressions.has(id) &&
    revertsWave(findChange?.(), facts.current.changed?.find(({ machine }) => machine === id))
  );
  if (reverted.length > 0) return reverted;
  // Where upgrades and other changes meet in a set, the stricter strategy applies.
  const limits = [...slots, ...allowed].map(({ purpose }) =>
    purpose === "upgrade" ? upgradeLimit : limit
  );
  const busy = busyMachines(facts);
  const free = Math.max(0, Math.min(...new Set(limits)) - busy.length);
  const isWave = (member: SlotMember | undefined) => member?.findChange?.() !== undefined;
  const next = isWave(allowed[0])
    ? selectWave(allowed, busy, facts)
    : allowed.slice(0, etcd === undefined ? free : Math.min(free, 1))
      .filter((member) => !isWave(member));
  if (next.length > 0) return next;
  // No slot is free, but a machine whose kubelet or etcd this rollout broke still gets one: it is
  // down anyway, and the slot holder may be unable to recover before it does.
  const vital = etcd === undefined ? "kubelet" : "etcd";
  const isBrokenByRollout = ({ id, isBroken }: SlotMember) =>
    isBroken && regressions.get(id)?.some(({ check }) => check === vital);
  const mayShareFault = (member: SlotMember) => regressions.size > 0 && failedToJoin(member, facts);
  return allowed.filter((member) => isBrokenByRollout(member) || mayShareFault(member)).slice(0, 1);
}

/** The other etcd members whose API server is down, if no API server but this machine's is up. */
export function apiDependents(id: string, { baselines, members }: SlotFacts): string[] {
  if (baselines === undefined || !servesApi(baselines.get(id) ?? [])) return [];
  // The quorum check covers the machines whose etcd is down.
  const others = members.filter((other) => other.id !== id && !other.isLeaving).filter((other) =>
    baselines.get(other.id)?.every(({ check }) => check !== "etcd" && check !== "talos-api")
  ).map((other) => other.id);
  return others.some((other) => servesApi(baselines.get(other) ?? [])) ? [] : others;
}

/** Baselines are large, so only the canaries, the first and the last few machines keep theirs. */
export function trimBaselines(changed: readonly MachineSlot[]): MachineSlot[] {
  return changed.map((slot, at) => {
    const { baseline: _, ...trimmed } = slot;
    return slot.isCanary || at === 0 || at >= changed.length - RECENT ? slot : trimmed;
  });
}
