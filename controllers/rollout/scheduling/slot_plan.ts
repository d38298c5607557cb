// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which machines of a set may be changed now.
 *
 * A machine holds one rollout slot from before its first call until it has passed the health gate.
 * Only the controller that changes the machine returns the slot, by its number, and makes no call under
 * that number afterwards. So a free slot is really free, even across a crash of the server.
 *
 * A slot that passes on wakes only its two machines. The slots of a wave permit no reboot.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { about, type Reason } from "../../../lib/base/reason.ts";
import { isUnobservable } from "../../safety/evidence/lasting_faults.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type MachineSetSlotsSpec,
  type MachineSlot,
  MachineSlotSchema,
  SlotWait,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import type { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { describeFindings, type Finding, OUTCOME_CHECKS } from "../../safety/evidence/checks.ts";
import { admitByCanary } from "./canary.ts";
import {
  apiDependents,
  busyMachines,
  candidatesOf,
  describeRegression,
  findStop,
  queueOf,
  type Regression,
  type SlotFacts,
  type SlotMember,
  trimBaselines,
} from "./slot_queue.ts";
import { isFinishingOnTime } from "./waves.ts";
import { CONFIG_PURPOSE, toleratedOf } from "../../safety/guards/slot_state.ts";
import { assignReboots } from "./reboot_slots.ts";

/** The action that checks etcd before a slot is assigned or released. */
export interface EtcdCheck {
  readonly kind: "returned" | "leaves";
  readonly machine: string;
  /** Talos reports the machine as ready, so its etcd member has quorum. */
  readonly isReady?: boolean;
  readonly peers: readonly TalosTarget[];
  /** The slots to keep if the check fails. */
  readonly slots: readonly MachineSlot[];
}

type SlotPlan = Write<typeof MachineSetSlots, EtcdCheck>;

/** The interval between two etcd checks, in ms. */
const ASK_AGAIN_MS = 1_000;
/** The interval between two health checks while machines wait, in ms. */
const RECHECK_MS = 5_000;
/** The interval at which a wave is checked for its end, because events reach a large set late, in ms. */
const WAVE_END_MS = 500;
/** The interval at which an interrupted rollout is checked for its end, in ms. */
const IDLE_MS = 30_000;

/** Releases returned slots, and assigns free slots. */
export function planSlots(facts: SlotFacts): SlotPlan {
  const { members } = facts;
  const ended = listEnded(facts);
  const reboots = assignReboots(facts);
  // A change gets a slot only after the slots of the reboots are stored.
  if (reboots.join() !== (facts.current.reboots ?? []).join()) {
    return { ...write(facts, { reboots }), retryAfterMs: 0 };
  }
  return {
    ...(facts.current.rebooted ?? []).length > 0 && { retryAfterMs: IDLE_MS },
    ...members.some(({ isUnstarted }) => isUnstarted) && { retryAfterMs: RECHECK_MS },
    ...reboots.length < (facts.reboots?.length ?? 0) && { retryAfterMs: RECHECK_MS },
    ...ended.length === 0 ? assignSlots(facts) : releaseSlots(ended, facts),
  };
}

/** The slots that were returned, or whose machines leave the cluster. etcd is asked about one at a time. */
export function listEnded(facts: SlotFacts): MachineSlot[] {
  const members = new Map(facts.members.map((member) => [member.id, member]));
  return facts.current.slots.filter(({ machine, number }) => {
    const member = members.get(machine);
    return member === undefined || member.isLeaving || member.returned === number;
  }).slice(0, facts.etcd === undefined ? Infinity : 1);
}

/**
 * Releases the ended slots of a wave that goes on. They end one after another, so a reconcile of its
 * own for each would rewrite all slots each time, and keep the wave from filling.
 */
export function withWaveReleased(facts: SlotFacts): SlotFacts {
  const ended = listEnded(facts);
  const goesOn = facts.current.slots.some((slot) => slot.wave && !ended.includes(slot));
  if (ended.length === 0 || facts.etcd !== undefined || !goesOn) return facts;
  const { slots, changed } = release(ended, facts);
  return { ...facts, current: { ...facts.current, slots, changed } };
}

function release(ended: readonly MachineSlot[], facts: SlotFacts) {
  const { slots, changed = [] } = facts.current;
  // A machine that is disconnected now returned its slot unused.
  const present = new Set(
    facts.members.filter(({ isConnected, isLeaving }) => isConnected && !isLeaving)
      .map(({ id }) => id),
  );
  const returned = ended.filter(({ machine }) => present.has(machine));
  const used = returned.filter(({ purpose }) => purpose !== "repair");
  const machines = new Set(used.map(({ machine }) => machine));
  return {
    returned,
    slots: slots.filter((slot) => !ended.includes(slot)),
    changed: trimBaselines([...changed.filter(({ machine }) => !machines.has(machine)), ...used]),
  };
}

function releaseSlots(ended: readonly MachineSlot[], facts: SlotFacts): SlotPlan {
  const { current: { slots, reason }, members, etcd } = facts;
  const { returned: [slot], ...released } = release(ended, facts);
  const plan = write(facts, released);
  // The etcd member of a machine that was unhealthy before, or waits for a fix, need not be healthy.
  if (
    etcd === undefined || !slot?.wasWell ||
    members.find(({ id }) => id === slot.machine)?.slotRequest === SlotRequest.UNHEALTHY
  ) {
    return { ...plan, retryAfterMs: 0 };
  }
  return {
    ...plan,
    action: { kind: "returned", machine: slot.machine, peers: etcd, slots },
    ...(reason === "" ? {} : { waiting: etcdWait(reason, facts) }),
    retryAfterMs: ASK_AGAIN_MS,
  };
}

function assignSlots(facts: SlotFacts): SlotPlan {
  const { current: { slots, reason, lastNumber }, etcd, baselines } = facts;
  const queue = queueOf(facts);
  if (queue.length === 0) {
    const [failed] = facts.failedReboots ?? [];
    return failed === undefined ? idle(facts) : stopped(failed, facts);
  }
  const checked = candidatesOf(facts).filter(({ id }) => baselines?.has(id) ?? true);
  const candidates = admitByCanary(checked, facts);
  const [head] = candidates;
  if (head === undefined) return blocked(queue, facts);
  const next = candidates.filter((member) => hasBaseline(member, facts));
  const [first] = next;
  if (first === undefined) return waitForBaseline(head.id, facts);
  const assigned = next.map((member, index) =>
    slotFor(member, lastNumber + BigInt(index + 1), facts)
  );
  const plan = write(facts, {
    slots: [...slots, ...assigned],
    reason: "",
    lastNumber: lastNumber + BigInt(assigned.length),
  });
  // The slots of a wave take no etcd member and no API server down.
  if (etcd === undefined || (first.marks?.wave?.size ?? 1) > 1) {
    return next.length < queue.length ? { ...plan, retryAfterMs: 0 } : plan;
  }
  const dependents = apiDependents(first.id, facts);
  // An API server that has only just failed may be restarting.
  const restarting = dependents.find((id) => facts.unsettled?.includes(id));
  if (restarting !== undefined) return waitForBaseline(restarting, facts);
  if (dependents.length > 0) {
    return waitFor(
      SlotWait.BLOCKED,
      RolloutReason.LastHealthyApiServer(first.id, dependents),
      facts,
    );
  }
  const isReady = first.slotRequest === SlotRequest.HEALTHY &&
    !baselines?.get(first.id)?.some(({ check, isInconclusive }) =>
      check === "etcd" && !isInconclusive
    );
  return {
    ...plan,
    action: { kind: "leaves", machine: first.id, isReady, peers: etcd, slots },
    waiting: etcdWait(
      reason || `checking whether etcd keeps its quorum without ${first.id}`,
      facts,
    ),
    retryAfterMs: ASK_AGAIN_MS,
  };
}

function waitForBaseline(id: string, facts: SlotFacts): SlotPlan {
  const finding = describeFindings(facts.baselines?.get(id) ?? []);
  const waiting = RolloutReason.WaitingForHealthBaseline(id, finding);
  return { ...waitFor(SlotWait.NONE, waiting, facts), retryAfterMs: ASK_AGAIN_MS };
}

/** A repair needs no baseline, and a machine that this rollout has changed keeps its earlier one. */
function hasBaseline({ id, purpose }: SlotMember, { unsettled, current }: SlotFacts): boolean {
  return !unsettled?.includes(id) || purpose === "repair" ||
    (current.changed ?? []).some(({ machine }) => machine === id);
}

/**
 * The plan when no machine waits. Clears the list of changed machines once the rollout has ended.
 */
function idle(facts: SlotFacts): SlotPlan {
  const { slots, changed = [] } = facts.current;
  if (slots.length > 0 || changed.length === 0) return write(facts, { reason: "" });
  const upgraded = changed.filter(({ purpose }) =>
    facts.isClusterUpgrading && purpose === "upgrade"
  );
  const kept = facts.isOngoing ? [...changed] : upgraded;
  const plan = write(facts, { reason: "", changed: kept });
  const retryAfterMs = facts.reboots?.length ? RECHECK_MS : IDLE_MS;
  return kept.length > 0 ? { ...plan, retryAfterMs } : plan;
}

function blocked(queue: readonly SlotMember[], facts: SlotFacts): SlotPlan {
  const { regressions = [] } = facts;
  const hold = queue[0]?.hold;
  if (hold !== undefined && queue.every((member) => member.hold !== undefined)) {
    const wait = hold.blocker.severity === "progress" ? SlotWait.NONE : SlotWait.BLOCKED;
    return { ...waitFor(wait, hold.blocker, facts), retryAfterMs: hold.retryAfterMs };
  }
  const stop = findStop(facts) ?? facts.stoppedBy?.values().next().value;
  if (stop !== undefined) return stopped(stop, facts);
  const [unhealthy] = regressions;
  if (unhealthy !== undefined) {
    const waiting = about(RolloutReason.WaitingForHealthyMachine(describeRegression(unhealthy)), [
      unhealthy.machine,
    ]);
    return waitFor(SlotWait.RECOVERY, waiting, facts);
  }
  const waiting = RolloutReason.WaitingForRolloutSlot(busyMachines(facts));
  const plan = waitFor(SlotWait.TURN, waiting, facts);
  return isFinishingOnTime(facts) ? { ...plan, retryAfterMs: WAVE_END_MS } : plan;
}

function stopped(stop: Regression, facts: SlotFacts): SlotPlan {
  const { RolloutStopped, WaitingForHealthyMachine } = RolloutReason;
  // After a restart of the server every failure looks recent.
  const mayBeRestart = stop.isRecent && facts.current.wait !== SlotWait.STOPPED;
  const reason = (mayBeRestart ? WaitingForHealthyMachine : RolloutStopped)(
    describeRegression(stop),
  );
  const wait = mayBeRestart ? SlotWait.RECOVERY : SlotWait.STOPPED;
  return waitFor(wait, about(reason, [stop.machine]), facts);
}

function waitFor(wait: SlotWait, waiting: Reason, facts: SlotFacts): SlotPlan {
  return {
    ...write(facts, {
      wait,
      reason: waiting.message,
      reasonCode: waiting.code,
      reasonSubjects: [...waiting.subjects ?? []],
    }),
    waiting,
    retryAfterMs: RECHECK_MS,
  };
}

/** The reason for waiting on etcd. The stored reason code is the result of the last etcd check. */
function etcdWait(message: string, { current }: SlotFacts): Reason {
  return current.reasonCode === EtcdReason.EtcdQuorumAtRisk.code
    ? EtcdReason.EtcdQuorumAtRisk(message)
    : EtcdReason.WaitingForEtcd(message);
}

function slotFor(
  { id, slotRequest, purpose = CONFIG_PURPOSE, marks }: SlotMember,
  number: bigint,
  { baselines, outcomes, regressions, unsettled, current, nowMs }: SlotFacts,
): MachineSlot {
  const baseline = baselines?.get(id);
  const earlier = current.changed?.find(({ machine }) => machine === id);
  // A check that an earlier change of this rollout broke must not be tolerated for the next change.
  const tolerated = (baseline ?? []).map(({ check }) => check)
    .filter((check) => check !== "talos-api" && (!earlier || toleratedOf(earlier).includes(check)));
  const isKnown = baseline?.every(({ check }) => check !== "talos-api") ?? false;
  const before = isKnown
    ? { tolerated, wasWell: tolerated.length === 0 }
    : earlier ?? { tolerated, wasWell: slotRequest === SlotRequest.HEALTHY };
  const regression = regressions?.find(({ machine }) => machine === id);
  // A set that has finished its upgrade lists no regression, but the fault stops the other sets.
  const followsUpgrade = earlier?.purpose === "upgrade" && purpose !== "upgrade";
  const stopsUpgrade = followsUpgrade &&
    outcomes?.get(id)?.faults.some((fault) => !earlier.baseline?.faults.includes(fault));
  const isWorse = unsettled?.includes(id) || regression !== undefined || stopsUpgrade;
  return create(MachineSlotSchema, {
    machine: id,
    purpose,
    number,
    tolerated: before.tolerated,
    wasWell: before.wasWell,
    inherited: listInherited(
      [...baseline ?? [], ...regression?.findings ?? []],
      before.tolerated,
    ),
    baseline: isWorse && earlier?.baseline
      // The health checks may pass only when all changed machines have got the fix.
      ? { ...earlier.baseline, healthChecks: (outcomes?.get(id) ?? earlier.baseline).healthChecks }
      : outcomes?.get(id) ?? earlier?.baseline,
    since: timestampFromMs(nowMs),
    ...marks,
  });
}

/** The failed checks that a slot does not tolerate, and the outcome checks that they hide. */
function listInherited(findings: readonly Finding[], tolerated: readonly string[]): string[] {
  const failed = findings.filter(({ check, isInconclusive }) =>
    !isInconclusive && !tolerated.includes(check)
  );
  const hidden = isUnobservable(failed) ? OUTCOME_CHECKS : [];
  return [...new Set([...failed.map(({ check }) => check), ...hidden])];
}

function write(
  { current }: SlotFacts,
  changes: Partial<Omit<MachineSetSlotsSpec, "$typeName" | "$unknown">>,
): SlotPlan {
  const { slots, changed = [], reboots = [], rebooted = [], reason, reasonCode = "", lastNumber } =
    current;
  const lists = {
    slots: [...slots],
    changed: [...changed],
    reboots: [...reboots],
    rebooted: [...rebooted],
  };
  const spec = {
    ...lists,
    stoppedSlots: { ...current.stoppedSlots },
    reason,
    lastNumber,
    ...changes,
  };
  const { wait = SlotWait.NONE, reasonSubjects = [] } = current;
  return {
    kind: "write",
    spec: spec.reason === "" ? spec : { reasonCode, reasonSubjects, wait, ...spec },
  };
}
