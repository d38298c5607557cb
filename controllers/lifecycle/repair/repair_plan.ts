// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans auto-repair: a machine that stays unready is rebooted, and then replaced from its machine
 * class.
 *
 * Each plan takes one step for one machine, and the step is stored before the next is planned. So
 * only one repair runs at a time, and a crash of the server never causes a second reboot.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { listenedMs } from "../../../lib/base/listening.ts";
import { about, type Reason } from "../../../lib/base/reason.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import {
  type ClusterMaintenanceSpec,
  type RepairCase,
  RepairCaseSchema,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import type {
  ClusterRepairStatus,
  RepairStep,
} from "../../../resources/maintenance/cluster_repair_status.ts";
import { findMs } from "../../../resources/maintenance/timings.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { RepairCondition } from "./repair_condition.ts";
import type { RepairFacts, RepairMember } from "./repair_facts.ts";
import { findBlockingOperation, findOutage } from "./repair_limits.ts";
import { HEALTH_POLL_MS } from "../../rollout/gate/gate.ts";
import { REPAIR_GATE_MS, REPAIR_REBOOT_MS } from "../../safety/timers.ts";

/** The action on a machine. `keep` cancels a replacement. */
export type RepairAction =
  | { readonly kind: "reboot"; readonly target: TalosTarget; readonly isPowerCycle?: true }
  | { readonly kind: "replace" | "keep"; readonly node: NonNullable<RepairMember["node"]> };

interface Move {
  readonly to: RepairStep | "closed";
  readonly event?: readonly [what: string, reason: string];
  readonly action?: RepairAction;
}

interface Stay {
  readonly waiting: string;
  /** Builds the reason from the message; the default is `RepairInProgress`. */
  readonly reasonOf?: (message: string) => Reason;
  readonly forMs?: number;
}

/** An unready machine with an open repair case. */
interface Situation {
  readonly open: RepairCase;
  readonly member: RepairMember;
  readonly node: NonNullable<RepairMember["node"]>;
  readonly notReadyReason: string;
  readonly elapsedMs: number;
  readonly afterMs: number;
  readonly replaceAfterMs: number;
  readonly isRebootOnly: boolean;
  /** Why no reboot or replacement may start. */
  readonly blocker: string | undefined;
}

const CANCELLED = "a user has cancelled its replacement";
const MAX_EVENTS = 100;
/** The polling interval for rollout slots, whose changes do not trigger this controller. */
const SLOT_MS = 2_000;
const REQUEUE_MS = 30_000;

/** Why a machine that is not broken is not replaced. */
const NOT_BROKEN: Readonly<Record<Exclude<RepairCondition, "broken">, Stay>> = {
  silent: {
    waiting: "it is unreachable, but Kubernetes does not show that it is down: " +
      "restore its connection, or replace it yourself",
    reasonOf: OperationReason.RepairBlocked,
  },
  degraded: {
    waiting: "it needs a person, because it is not ready, but still serves Kubernetes",
    reasonOf: OperationReason.RepairAbandoned,
  },
  failing: { waiting: "it has just reported a failure, which may pass" },
  ready: { waiting: "Talos reports that it is ready" },
};

function spanOf(ms: number): string {
  return printDuration(ms / 1000);
}

const STEPS: Readonly<Record<RepairStep, (situation: Situation) => Move | Stay>> = {
  "watched": ({ member, notReadyReason, elapsedMs, afterMs, blocker }) => {
    if (elapsedMs < afterMs) {
      return { waiting: `it has ${spanOf(afterMs)} to get ready`, forMs: afterMs - elapsedMs };
    }
    const reason = `not ready for ${spanOf(afterMs)}: ${notReadyReason}`;
    if (member.target === undefined) return { to: "unreachable", event: ["unreachable", reason] };
    if (blocker !== undefined) {
      return { waiting: blocker, reasonOf: OperationReason.RepairBlocked };
    }
    if (member.hasSlot) {
      return { waiting: "its previous rollout slot is being released", forMs: SLOT_MS };
    }
    return { to: "queued" };
  },
  "queued": ({ member, notReadyReason, afterMs, blocker }) => {
    if (blocker !== undefined || member.target === undefined) return { to: "watched" };
    if (!needsReboot(member)) return { to: "watched" };
    if (!member.hasSlot) {
      return { waiting: "its reboot waits for a rollout slot", forMs: SLOT_MS };
    }
    const refusal = member.check?.refusal;
    if (refusal !== undefined) {
      const reasonOf =
        OperationReason[refusal.severity === "progress" ? "RepairInProgress" : "RepairBlocked"];
      return { waiting: refusal.message, reasonOf, forMs: SLOT_MS };
    }
    return {
      to: "rebooting",
      event: ["reboot", `not ready for ${spanOf(afterMs)}: ${notReadyReason}`],
    };
  },
  "rebooting": ({ open, member, elapsedMs }) => {
    const { target, hasSlot, isPowerCycle, check } = member;
    if (target !== undefined && target.boot !== open.boot) return { to: "rebooted" };
    if (!hasSlot) return { to: "watched" };
    if (elapsedMs > REPAIR_REBOOT_MS) {
      return { to: "unreachable", event: ["unreachable", "it does not accept the reboot request"] };
    }
    if (target === undefined) return { waiting: "it is unreachable and may be rebooting" };
    if (check?.refusal !== undefined || !needsReboot(member)) return { to: "queued" };
    return {
      to: "rebooted",
      action: { kind: "reboot", target, ...isPowerCycle && { isPowerCycle } },
    };
  },
  "rebooted": waitBeforeReplacing,
  "unreachable": (situation) =>
    isRebootDue(situation) ? { to: "queued" } : waitBeforeReplacing(situation),
  "failed": (situation) => {
    const { member: { condition = "silent" }, node, notReadyReason, replaceAfterMs, blocker } =
      situation;
    if (isRebootDue(situation)) return { to: "queued" };
    const why = whyNoReplacement(situation);
    if (why !== undefined) {
      return { to: "given up", event: ["given up", `${why}: ${notReadyReason}`] };
    }
    if (blocker !== undefined) {
      return { waiting: blocker, reasonOf: OperationReason.RepairBlocked };
    }
    if (condition !== "broken") return NOT_BROKEN[condition];
    const reason = `not ready after another ${spanOf(replaceAfterMs)}: ${notReadyReason}`;
    return { to: "replacing", event: ["replace", reason], action: { kind: "replace", node } };
  },
  "replacing": ({ open, node, member: { replacement, isControlPlane, condition } }) => {
    if (replacement === "none") {
      // If the case has waited in this step, the replace annotation was set and a user removed it.
      // Otherwise the write of the annotation was lost.
      return open.waiting === ""
        ? { to: "failed" }
        : { to: "kept", event: ["given up", CANCELLED] };
    }
    // A free machine can appear much later, when the evidence no longer holds.
    if (replacement === "asked" && condition !== "broken") {
      return { to: "failed", action: { kind: "keep", node } };
    }
    return replacement === "asked"
      ? {
        waiting: "its replacement waits for a free machine of its class" +
          (isControlPlane ? ", or for a risk that its machine set reports" : ""),
        reasonOf: OperationReason.RepairBlocked,
      }
      : { waiting: "another machine is taking its place" };
  },
  "kept": () => ({
    waiting: `it needs a person, because ${CANCELLED}`,
    reasonOf: OperationReason.RepairAbandoned,
  }),
  "given up": (situation) => {
    const why = whyNoReplacement(situation);
    return why === undefined
      ? { to: "failed" }
      : { waiting: `it needs a person, because ${why}`, reasonOf: OperationReason.RepairAbandoned };
  },
};

function needsReboot({ condition }: RepairMember): boolean {
  return condition === "broken" || condition === "degraded";
}

/** A machine that is reachable again gets its reboot, if it has not had one. */
function isRebootDue({ open, member }: Situation): boolean {
  return member.target !== undefined && open.boot === "" && needsReboot(member);
}

function waitBeforeReplacing({ elapsedMs, replaceAfterMs }: Situation): Move | Stay {
  if (elapsedMs >= replaceAfterMs) return { to: "failed" };
  const waiting = `it has another ${spanOf(replaceAfterMs)} to get ready`;
  return { waiting, forMs: replaceAfterMs - elapsedMs };
}

function whyNoReplacement({ member, isRebootOnly }: Situation): string | undefined {
  if (isRebootOnly) return "the rule allows reboots only";
  return member.isFromClass ? undefined : "its set has no class to take another machine from";
}

/** Plans the next repair step of a cluster. */
export function planRepair(
  maintenance: ClusterMaintenanceSpec,
  facts: RepairFacts,
): Write<typeof ClusterRepairStatus, RepairAction> {
  const { members, current, nowMs } = facts;
  const outage = findOutage(facts);
  const known = new Set(current.cases.map(({ machine }) => machine));
  const fresh = members.filter(({ id, notReadyReason, node }) =>
    notReadyReason && node && !known.has(id)
  );
  const opened = fresh.filter((member) => outage === undefined && !findSkipReason(member)).map((
    { id },
  ) => create(RepairCaseSchema, { machine: id, step: "watched", since: timestampFromMs(nowMs) }));
  const cases = [...current.cases, ...opened];
  const hold = outage ?? facts.hold;
  const byId = new Map(members.map((member) => [member.id, member]));
  const waits: RepairCase[] = [];
  const reasons: Reason[] = [];
  let retryAfterMs = REQUEUE_MS;
  for (const open of cases) {
    const member = byId.get(open.machine);
    const next = decide(open, member, { ...facts, maintenance, outage, hold });
    if ("to" in next) return move(cases, open, next, member, facts);
    waits.push({ ...open, waiting: next.waiting });
    const { reasonOf = OperationReason.RepairInProgress } = next;
    reasons.push(about(reasonOf(`repair of ${open.machine}: ${next.waiting}`), [open.machine]));
    retryAfterMs = Math.min(retryAfterMs, next.forMs ?? Infinity);
  }
  const [spared] = fresh.flatMap((member) => {
    const skipReason = findSkipReason(member) ?? outage;
    return skipReason === undefined ? [] : `${member.id} is not repaired: ${skipReason}`;
  });
  const waiting = reasons.find(({ severity }) => severity === "actionRequired") ?? reasons[0];
  return {
    kind: "write",
    spec: { cases: waits, events: current.events, reason: spared ?? "" },
    ...(waiting && { waiting, retryAfterMs }),
    // The end of a rollout, for which a machine may be skipped, triggers no reconciliation.
    ...(spared === undefined ? {} : { retryAfterMs }),
  };
}

function findSkipReason({ skipReason, replacement }: RepairMember): string | undefined {
  return skipReason ??
    (replacement === "none" ? undefined : "a user has requested its replacement");
}

function isBeingReplaced({ node, replacement }: RepairMember): boolean {
  return replacement === "begun" || replacement === "asked" && node === undefined;
}

interface DecisionFacts extends RepairFacts {
  readonly maintenance: ClusterMaintenanceSpec;
  readonly outage: string | undefined;
  readonly hold: string | undefined;
}

function decide(
  open: RepairCase,
  member: RepairMember | undefined,
  facts: DecisionFacts,
): Move | Stay {
  const step = open.step as RepairStep;
  const isUntouched = step === "watched" || step === "queued";
  const close = (what: string, reason: string): Move =>
    isUntouched ? { to: "closed" } : { to: "closed", event: [what, reason] };
  // A withdrawal has no effect once a successor has been allocated.
  if (step === "failed" && member !== undefined && isBeingReplaced(member)) {
    return { to: "replacing" };
  }
  // A closed case would be reopened, and would request a cancelled replacement again.
  const outlastsCancellation = step === "replacing" || step === "kept";
  if (member?.node === undefined) {
    if (outlastsCancellation && member?.isRemovalCancelable) {
      return { waiting: "it is being removed" };
    }
    return close(step === "replacing" ? "replaced" : "ended", "it leaves the cluster");
  }
  const { node, healthGateReason, replacement } = member;
  if (replacement === "begun" && step === "replacing") {
    return { waiting: "another machine is taking its place" };
  }
  const elapsedMs = listenedMs(facts, instantMs(open.since));
  const isRebootRequested = step === "rebooting" || step === "rebooted";
  const withdrawal = step === "replacing" ? { action: { kind: "keep", node } as const } : {};
  const notReadyReason = member.notReadyReason ??
    (elapsedMs < REPAIR_GATE_MS ? undefined : healthGateReason);
  if (notReadyReason === undefined) {
    const mayGoDown = isRebootRequested && (member.target?.boot ?? open.boot) === open.boot;
    if (mayGoDown && elapsedMs < REPAIR_REBOOT_MS) return { waiting: "it is about to reboot" };
    if (healthGateReason !== undefined) {
      return {
        waiting: `it has not passed the health gate: ${healthGateReason}`,
        forMs: HEALTH_POLL_MS,
      };
    }
    return { ...close("recovered", "it is ready again"), ...withdrawal };
  }
  // In these steps, auto-repair itself may have set the replace annotation.
  const isOwn = step === "failed" || step === "replacing";
  const skipReason = (isOwn ? member.skipReason : findSkipReason(member)) ?? facts.outage;
  const isKept = outlastsCancellation && replacement === "none";
  if (skipReason !== undefined && !isRebootRequested && !isKept) {
    return { ...close("ended", skipReason), ...withdrawal };
  }
  const { after, replaceAfter, rebootOnly = false } = facts.maintenance.repair ?? {};
  const afterMs = findMs(after) ?? Infinity;
  return STEPS[step]({
    open,
    member,
    node,
    notReadyReason,
    elapsedMs,
    afterMs,
    replaceAfterMs: findMs(replaceAfter) ?? afterMs,
    isRebootOnly: rebootOnly,
    blocker: facts.hold ?? findBlockingOperation(member, facts),
  });
}

function move(
  cases: readonly RepairCase[],
  open: RepairCase,
  { to, event, action }: Move,
  member: RepairMember | undefined,
  { current: { events }, nowMs }: RepairFacts,
): Write<typeof ClusterRepairStatus, RepairAction> {
  const time = timestampFromMs(nowMs);
  // A reboot that was withdrawn before its call is still due.
  const sentBoot = to === "queued" || to === "watched" ? "" : open.boot;
  const boot = to === "rebooting" ? member?.target?.boot ?? "" : sentBoot;
  const moved = to === "closed" ? [] : [{ ...open, step: to, since: time, boot, waiting: "" }];
  const told = event && { time, machine: open.machine, what: event[0], reason: event[1] };
  return {
    kind: "write",
    spec: {
      cases: cases.flatMap((each) => each === open ? moved : [each]),
      events: told === undefined ? events : [...events, told].slice(-MAX_EVENTS),
    },
    ...(action === undefined ? {} : { action }),
    retryAfterMs: 0,
  };
}
