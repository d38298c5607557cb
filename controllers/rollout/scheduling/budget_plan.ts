// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which machines of a cluster may be down now.
 *
 * A budget slot is stored before the node is cordoned, and ends after the uncordon. Machines that
 * are down for any other reason count against the budget too. `guards.ts` says what a broken
 * machine skips.
 *
 * Locks are taken in one order: rollout slot, budget slot, etcd mutex. A machine that waits here
 * returns its rollout slot when another needs it first, and the quorum checks do not wait for it.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type ClusterDisruptionsSpec,
  ClusterDisruptionsSpecSchema,
  type DisruptionGrant as BudgetSlot,
  DisruptionGrantSchema,
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { AWAY_MS, SKIPPED_MS, SUSPECT_MS, YIELD_MS } from "../../safety/timers.ts";
import { applies, asGuarded, findRefusal, type Refusals } from "../../safety/guards/guards.ts";
import { kindOf } from "./wait_kind.ts";
import { type Cordon, listLeftoverCordons } from "./leftover_cordons.ts";
import { type CheckResults, whyJobsFail, whyObjectsFail } from "./check_waits.ts";

/** A machine that has a MachineDisruption. */
export interface Candidate {
  readonly machine: string;
  readonly disruption: string;
  readonly purpose: Purpose;
  readonly step: Step;
  /** When the step began. */
  readonly sinceMs: number;
  readonly isBroken: boolean;
  readonly hasStarted: boolean;
  readonly isControlPlane: boolean;
  readonly cordon?: Cordon | undefined;
  /** How many machines may be down, this one included. */
  readonly limit: number;
  /** `turn` is set for a requested reboot that has no rollout slot, and in a stopped rollout. */
  readonly holds?: Partial<Refusals>;
  /** For a removal: its machine set, and how many of its machines may leave at once. */
  readonly leaving?: { readonly set: string; readonly limit: number } | undefined;
  /** What its drain cannot get past. */
  readonly drainBlocker?: Reason | undefined;
  /** The blocker is a failed hook. The machine returns its slot, and is admitted again afterwards. */
  readonly hasFailedHook?: boolean;
  /** A hold has stopped it before its cordon. It returns its slot too. */
  readonly isHeld?: boolean;
  /** The Jobs may fail because of the version that this rollback removes. */
  readonly skipsJobs?: boolean;
  /** What waits for a rollout slot of its set. A change that needs no reboot counts as a fix. */
  readonly slotWantedBy?: "fix" | "patch" | undefined;
}

/** The inputs of the decision. */
export interface BudgetFacts extends CheckResults {
  readonly current: ClusterDisruptionsSpec | undefined;
  readonly candidates: readonly Candidate[];
  /** The machines that were ready once and are not now. */
  readonly down: readonly string[];
  /** Those of them that are not merely cordoned since a restore of the server. */
  readonly failed?: readonly string[];
  /** The machines that are down, and locked or removed. The user continues without them. */
  readonly excused: readonly string[];
  /** The failure domain of each machine that has one; absent if the cluster has no such label. */
  readonly domains?: ReadonlyMap<string, string> | undefined;
  /** A machine's stored status may be outdated, because this server has not tried to reach it. */
  readonly hasUnobserved: boolean;
  readonly nowMs: number;
}

/** The new slots, and whether a machine waits only for the health checks. */
export interface BudgetDecision {
  readonly spec: ClusterDisruptionsSpec;
  readonly needsChecks: boolean;
}

/** Ends the slots of machines that are back, and assigns the new ones that the budget allows. */
export function assignBudgetSlots(facts: BudgetFacts): BudgetDecision {
  const { current, nowMs } = facts;
  const candidates = new Map(facts.candidates.map((candidate) => [candidate.machine, candidate]));
  const { kept = [], ended = [] } = Object.groupBy(current?.grants ?? [], (slot) => {
    const candidate = candidates.get(slot.machine);
    const isInUse = candidate?.disruption === slot.disruption && !candidate.holds?.turn &&
      (candidate.step !== Step.UNCORDON || nowMs - candidate.sinceMs < SKIPPED_MS);
    if (candidate?.hasFailedHook || candidate?.isHeld) return "unused";
    return isInUse ? "kept" : "ended";
  });
  const slots = new Map(kept.map((slot) => {
    const { purpose = slot.purpose, step = Step.QUEUED, isBroken, hasStarted } =
      candidates.get(slot.machine) ?? {};
    // A machine that has recovered waits for the budget, so its slot must not block other machines.
    // A drained removal waits too, in its final check, and unlike a change it never yields.
    const mayBeDown = step >= Step.READY && (purpose !== Purpose.REMOVAL || hasStarted === true);
    const wasBroken = slot.wasBroken && (isBroken === true || mayBeDown);
    return [slot.machine, { ...slot, wasBroken, ...step !== Step.QUEUED && { purpose } }];
  }));
  // A result that is older than the return of a machine says nothing about that machine.
  const round = ended.length === 0 && current?.checkRound || String(nowMs);
  const returned = ended.at(-1);
  const suspect = returned?.machine ??
    (nowMs < instantMs(current?.lastMachineUntil) ? current?.lastMachine : undefined);

  const waits: { candidate: Candidate; reason: Reason }[] = [];
  const checked: (Reason | undefined)[] = [];
  let runsJobs = false;
  for (const candidate of facts.candidates.filter(({ step }) => step < Step.READY).sort(byTurn)) {
    const slot = slots.get(candidate.machine);
    const isAdmitted = candidate.hasStarted || admits(slot, candidate.purpose);
    const guarded = asGuarded(candidate);
    let reason = (isAdmitted ? undefined : findRefusal(guarded, candidate.holds ?? {})) ??
      (candidate.hasFailedHook ? candidate.drainBlocker : undefined) ??
      whyOverBudget(candidate, { ...facts, slots, candidateOf: candidates });
    if (reason === undefined && !isAdmitted && hasChecks(facts) && applies("jobs", guarded)) {
      // The drain under an earlier slot may fail these checks. The wipe checks the data instead.
      const ofObjects = !slot && applies("checks", guarded)
        ? whyObjectsFail(candidate, facts)
        : undefined;
      runsJobs ||= ofObjects === undefined && !candidate.skipsJobs;
      reason = ofObjects ?? whyJobsFail(candidate, round, facts);
      checked.push(reason);
      const isFix = candidate.purpose === Purpose.CONFIG || candidate.purpose === Purpose.UPGRADE;
      if (isFix && candidate.machine === suspect && reason?.severity === "blocked") {
        reason = undefined;
      }
    }
    if (candidate.slotWantedBy === "fix" && mayYield(candidate, nowMs)) {
      reason ??= candidate.drainBlocker;
    }
    if (reason !== undefined) waits.push({ candidate, reason });
    else if (!admits(slot, candidate.purpose)) {
      slots.set(candidate.machine, slotFor(candidate, nowMs));
    }
  }

  const isExhausted = waits.some(({ reason }) =>
    reason.code === DisruptionReason.DisruptionBudgetExhausted.code
  );
  const spec = create(ClusterDisruptionsSpecSchema, {
    grants: [...slots.values()],
    waits: waits.map(({ candidate, reason }, place) => {
      const isFarBack = place >= FAR_BACK && OF_TURN.includes(reason.code);
      const { message, code, subjects = [] } = isFarBack
        ? DisruptionReason.WaitingForDisruptionBudget()
        : reason;
      const { machine } = candidate;
      return {
        machine,
        reason: message,
        reasonCode: code,
        reasonSubjects: [...subjects],
        mustYield: mustYield(candidate, reason, nowMs),
        isDrainBlocker: reason === candidate.drainBlocker,
        isFarBack,
        kind: kindOf(reason),
        mayLast: !isFarBack && !BRIEF.includes(reason.code),
      };
    }),
    unavailable: isExhausted ? facts.down.filter((machine) => !slots.has(machine)) : [],
    ...runsJobs && facts.jobs.length > 0 && slots.size === kept.length && { checkRound: round },
    ...rememberSuspect(suspect, returned !== undefined, checked, facts),
  });
  return { spec, needsChecks: checked.length > 0 };
}

/** The reasons that change with each machine's turn. */
const OF_TURN: readonly string[] = [
  DisruptionReason.WaitingForDisruptionBudget.code,
  DisruptionReason.WaitingForHealthChecks.code,
  DisruptionReason.HealthCheckFailed.code,
  RolloutReason.WaitingForRolloutSlot.code,
];

/**
 * From this place in the queue on, a machine that only waits for its turn keeps one reason, so that
 * the turns of the others cost it no work.
 */
const FAR_BACK = 3;

/** A machine keeps its request for the hooks during these waits. */
const BRIEF: readonly string[] = [
  DisruptionReason.HookFailed.code,
  DisruptionReason.WaitingForHook.code,
  DisruptionReason.WaitingForDisruptionBudget.code,
  DisruptionReason.WaitingForHealthChecks.code,
  RemovalReason.WaitingForReconnect.code,
];

function byTurn(a: Candidate, b: Candidate): number {
  return Number(b.hasStarted) - Number(a.hasStarted) || Number(b.isBroken) - Number(a.isBroken) ||
    Number(!b.holds?.turn) - Number(!a.holds?.turn) || a.sinceMs - b.sinceMs;
}

function slotFor({ machine, disruption, purpose, isBroken }: Candidate, nowMs: number) {
  const since = timestampFromMs(nowMs);
  return create(DisruptionGrantSchema, {
    machine,
    disruption,
    purpose,
    since,
    wasBroken: isBroken,
  });
}

function hasChecks({ jobs, objectChecks }: BudgetFacts): boolean {
  return jobs.length > 0 || objectChecks !== undefined;
}

/** Operations share the slot of their machine, but a removal must be admitted itself. */
export function admits(slot: BudgetSlot | undefined, purpose: Purpose): boolean {
  return slot !== undefined && (purpose !== Purpose.REMOVAL || slot.purpose === purpose);
}

/** Whether anything but the machine's own set can make it wait. */
export function isGoverned({ limit }: Pick<Candidate, "limit">, facts: BudgetFacts): boolean {
  return limit !== Infinity || facts.domains !== undefined || hasChecks(facts);
}

interface Ledger extends BudgetFacts {
  readonly slots: ReadonlyMap<string, BudgetSlot>;
  readonly candidateOf: ReadonlyMap<string, Candidate>;
}

/** Why the first candidate, which has its slot, no longer fits the budget. The others hold slots. */
export function findBudgetRefusal(facts: BudgetFacts): Reason | undefined {
  const [candidate] = facts.candidates;
  const slots = new Map(facts.current?.grants.map((slot) => [slot.machine, slot]));
  const candidateOf = new Map(facts.candidates.map((each) => [each.machine, each]));
  return candidate && whyOverBudget(candidate, { ...facts, slots, candidateOf });
}

function whyOverBudget(candidate: Candidate, ledger: Ledger): Reason | undefined {
  const { slots, candidateOf, down, failed = down, excused } = ledger;
  const { WaitingForDisruptionBudget, DisruptionBudgetExhausted } = DisruptionReason;
  const isLimited = isGoverned(candidate, ledger);
  const mayHaveToWait = isLimited || candidate.isControlPlane || candidate.leaving !== undefined;
  if (candidate.hasStarted || !mayHaveToWait) return undefined;
  const isOther = (machine: string) => machine !== candidate.machine && !excused.includes(machine);
  const others = [...slots.values()].filter(({ machine }) => isOther(machine));
  const hasSlot = slots.has(candidate.machine);
  if (!applies("budget", asGuarded(candidate))) {
    return hasSlot ? undefined : whyNotItsTurn(candidate, others, ledger);
  }
  if (isLimited && ledger.hasUnobserved) return RemovalReason.WaitingForReconnect();
  // The quorum checks do not see a control plane that has a budget slot and is not down yet.
  const plane = !hasSlot && candidate.isControlPlane &&
    others.find(({ machine, purpose }) =>
      candidateOf.get(machine)?.isControlPlane && !down.includes(machine) &&
      (isLimited || purpose === Purpose.REBOOT)
    );
  if (plane) {
    const isLasting = plane.purpose === Purpose.DRAIN;
    return (isLasting ? DisruptionBudgetExhausted : WaitingForDisruptionBudget)([plane.machine]);
  }

  const isInProgress = (machine: string): boolean => {
    const slot = slots.get(machine);
    return slot !== undefined && slot.purpose !== Purpose.DRAIN;
  };
  const slotless = [...down, ...listLeftoverCordons(candidate, ledger)];
  const unavailable = [...new Set([...others.map(({ machine }) => machine), ...slotless])]
    .filter(isOther);
  if (fits(candidate, unavailable, ledger)) return whyOverDeleteStrategy(candidate, others, ledger);
  // A machine with a slot stops for a machine that has failed, and for earlier slots: its own may
  // date from a time when it was broken, or their machines were locked.
  const order = [...slots.keys()];
  const earlier = order.slice(0, order.indexOf(candidate.machine)).filter(isOther);
  const hasFailed = (machine: string): boolean => {
    const { step = Step.READY, hasStarted = false } = candidateOf.get(machine) ?? {};
    const isDownUnasked = step < Step.READY && !hasStarted && failed.includes(machine);
    return isDownUnasked || (slots.get(machine)?.wasBroken ?? true);
  };
  if (hasSlot && !unavailable.some(hasFailed) && fits(candidate, earlier, ledger)) {
    return undefined;
  }
  const lasting = unavailable.filter((machine) => !isInProgress(machine));
  return fits(candidate, lasting, ledger)
    ? WaitingForDisruptionBudget(unavailable.filter(isInProgress))
    : DisruptionBudgetExhausted(lasting);
}

/** A machine that another operation has drained counts only once its removal is admitted. */
function whyOverDeleteStrategy(
  { machine, leaving }: Candidate,
  others: readonly BudgetSlot[],
  { slots, candidateOf }: Ledger,
): Reason | undefined {
  if (leaving === undefined || admits(slots.get(machine), Purpose.REMOVAL)) return undefined;
  const busy = others.filter((other) => admits(other, Purpose.REMOVAL))
    .map((other) => other.machine).filter((id) =>
      candidateOf.get(id)?.leaving?.set === leaving.set
    );
  return busy.length < leaving.limit
    ? undefined
    : DisruptionReason.WaitingForDisruptionBudget(busy);
}

/** A machine without a failure domain shares it with no other. */
function fits(
  candidate: Candidate,
  unavailable: readonly string[],
  { domains }: BudgetFacts,
): boolean {
  const own = domains?.get(candidate.machine);
  return unavailable.length < candidate.limit &&
    (domains === undefined || unavailable.every((other) => own && domains.get(other) === own));
}

/**
 * The pods of a node that is not ready may still serve, so broken workers take turns. They do not
 * wait for a drain, which their own failure may block. The quorum can depend on a control plane's fix.
 */
function whyNotItsTurn(
  candidate: Candidate,
  others: readonly BudgetSlot[],
  ledger: Ledger,
): Reason | undefined {
  const busy = others.filter(({ machine, since, wasBroken }) => {
    const { step = Step.QUEUED, sinceMs = 0 } = ledger.candidateOf.get(machine) ?? {};
    const elapsedMs = ledger.nowMs - Math.max(sinceMs, instantMs(since));
    return (step >= Step.READY || wasBroken) && elapsedMs < AWAY_MS;
  }).map(({ machine }) => machine);
  return candidate.isControlPlane || fits(candidate, busy, ledger)
    ? undefined
    : DisruptionReason.WaitingForDisruptionBudget(busy);
}

function mayYield({ purpose, sinceMs }: Candidate, nowMs: number): boolean {
  return (purpose === Purpose.UPGRADE || purpose === Purpose.CONFIG) && nowMs - sinceMs >= YIELD_MS;
}

function mustYield(candidate: Candidate, reason: Reason, nowMs: number): boolean {
  const { purpose, slotWantedBy, holds = {} } = candidate;
  const blocksPatch = slotWantedBy === "patch" && purpose === Purpose.UPGRADE &&
    reason.severity !== "progress";
  const hasCause = slotWantedBy === "fix" || blocksPatch || Object.values(holds).includes(reason);
  return hasCause && mayYield(candidate, nowMs);
}

function rememberSuspect(
  suspect: string | undefined,
  isNew: boolean,
  checked: readonly (Reason | undefined)[],
  facts: BudgetFacts,
) {
  const { current, nowMs } = facts;
  if (!suspect || !hasChecks(facts) || checked.includes(undefined)) return {};
  // The time is extended in large steps, so that a failing check causes few writes.
  const needsMoreTime = checked.length > 0 &&
    instantMs(current?.lastMachineUntil) - nowMs < SUSPECT_MS / 2;
  const isExtended = isNew || needsMoreTime;
  return {
    lastMachine: suspect,
    lastMachineUntil: isExtended ? timestampFromMs(nowMs + SUSPECT_MS) : current?.lastMachineUntil,
  };
}
