// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one procedure that takes a machine down: wait for a budget slot, cordon and drain the node,
 * let the operations act, and uncordon the node when none of them wants it down any more.
 *
 * Operations that meet on one machine share its budget slot, so a fix reaches a machine that an
 * earlier change has broken. `guards.ts` says which operations wait for the drain of a broken machine.
 * Before a reboot, such a machine is still drained for a limited time, if its kubelet works.
 *
 * A reboot needs a rollout slot and a budget slot. A patch without a reboot needs only the first,
 * and a drain or a removal only the second.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { countedMs } from "../../../lib/base/listening.ts";
import {
  findStoppingHold,
  mustGiveWay,
  mustReleaseRemoval,
  mustRequeueUpgrade,
} from "./held_operation.ts";
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
  MachineDisruptionSpecSchema,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { decideRebootSlot, planReboot } from "./requested_reboot.ts";
import {
  isCordonRequested,
  listPendingOperations,
  type PendingOperation,
} from "../../safety/guards/pending_operations.ts";
import {
  abandonCordon,
  hasLostCordon,
  observeCordon,
  planRequestEnd,
  planShutdown,
} from "./out_of_service.ts";
import { withEarlyUncordon } from "./early_uncordon.ts";
import { CORRECTION_DRAIN_MS, NO_API_MS } from "../../safety/timers.ts";
import { applies, asGuarded } from "../../safety/guards/guards.ts";
import { admits } from "../scheduling/budget_plan.ts";
import { decideCondition, hasWorkingKubelet } from "../../safety/evidence/condition.ts";
import {
  CALL_RETRY_MS,
  type Changes,
  enter,
  findBudgetWait,
  type Move,
  type ProcedureAction,
  type ProcedureFacts,
  type Situation,
} from "./procedure_facts.ts";
import { isNodeChange, lacksRolloutSlot } from "../../safety/guards/operation_ids.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import { beginAfterHooks, requeueForHooks, whileQueued, withoutHookRequest } from "./hook_step.ts";
import {
  describeBlocker,
  drainRulesOf,
  drainWaitOf,
  endOfDrain,
  isDrainLate,
  observeReplicaWait,
} from "./drain_rules.ts";

type Member = Resource<typeof ClusterMachine>;

/** The requeue interval while a timeout may expire, in ms. */
const REQUEUE_MS = 10_000;

/** The other operations report their waits themselves. */
const REPORTED = [Purpose.REBOOT, Purpose.DRAIN, Purpose.REPAIR];

/** A missing Node counts as drained until it appears. */
export const WITHOUT_NODE: Changes = { isDrained: true, hadNoNode: true };

/** Plans the next step of a machine's disruption. */
export function planDisruption(
  machine: Member,
  facts: ProcedureFacts,
): Plan<typeof MachineDisruption, ProcedureAction> {
  const { current } = facts;
  const stored = {
    ...current?.spec ?? create(MachineDisruptionSpecSchema, { step: Step.UNCORDON }),
    ...abandonCordon(facts),
  };
  const requestEnd = planRequestEnd(machine, facts);
  if (requestEnd !== undefined) return write(machine, stored, { ...requestEnd, retryAfterMs: 0 });
  const operations = listPendingOperations(machine, facts);
  const [first] = operations;
  if (first === undefined) return planRelease(machine, stored, facts);

  const isOver = stored.step === Step.UNCORDON;
  // The budget slot ends with the uncordon. If that fails, the next operation may be the fix.
  if (isOver && stored.cordoned && stored.blocker === "") {
    return planRelease(machine, stored, facts);
  }
  const begun = isOver
    ? { ...enqueue(first.operationId, facts.nowMs), ...withoutHookRequest(stored) }
    : {};
  const observed = { ...stored, ...begun, ...observe(stored, operations, facts) };
  const found = { ...facts, id: machine.metadata.id, operations };
  const record = { ...observed, rebootSlot: decideRebootSlot({ ...found, record: observed }) };
  const isPending = operations.some(({ isSent }) => !isSent);
  // A machine whose reboot has lost its slot goes back into service, and to the end of the queue.
  const hasBegun = record.step !== Step.QUEUED || stored.rebootSlot === RebootSlot.HELD;
  const needsSlot = isPending || record.step !== Step.READY;
  if (needsSlot && hasBegun && lacksRolloutSlot(record)) return planRelease(machine, stored, facts);
  const hasRecovered = record.wasBroken && !record.isBroken && facts.evidence?.live !== undefined;
  const isNewRemoval = !isOver && first.purpose === Purpose.REMOVAL &&
    !stored.tickets.includes(first.operationId);
  // Its budget slot has waived the health checks and the maintenance window. An operation that has
  // started keeps the cordon.
  const isWaived = record.cordoned && record.isCordonedAsBroken &&
    !operations.some(({ hasStarted }) => hasStarted);
  if (isPending && hasRecovered && isWaived && !isCordonRequested(facts)) {
    return planRelease(machine, stored, facts);
  }
  if (isPending && (hasRecovered || isNewRemoval)) {
    // A cordoned node keeps its budget slot, because it still uses the budget.
    const changes = {
      ...enqueue(first.operationId, facts.nowMs),
      ...record.cordoned && { id: record.id },
    };
    return write(machine, record, {
      changes,
      waiting: DisruptionReason.WaitingForDisruptionBudget(),
      retryAfterMs: 0,
    });
  }
  const situation = { ...found, record };
  if (mustReleaseRemoval(machine.metadata, situation)) return beginUncordon(machine, record, facts);
  if (mustRequeueUpgrade(situation)) {
    const changes = enqueue(first.operationId, facts.nowMs);
    return write(machine, record, { ...findWait(situation), changes, retryAfterMs: 0 });
  }
  const { retryAfterMs, ...plan } = write(machine, record, STEPS[record.step](situation));
  return isOnlyQueued(situation) || retryAfterMs === undefined ? plan : { ...plan, retryAfterMs };
}

/** No timer runs for a ready worker in a long queue. Its status or its place in the queue wakes it. */
function isOnlyQueued(situation: Situation): boolean {
  const { record, evidence } = situation;
  const isFarBack = findBudgetWait(situation)?.isFarBack === true && !findStoppingHold(situation);
  return record.step === Step.QUEUED && !record.cordoned && isFarBack &&
    evidence?.live !== undefined && evidence.controlPlane === undefined &&
    record.unreadySince === undefined && record.rebootSlot !== RebootSlot.HELD;
}

/** The fields that ask for a new budget slot. */
function enqueue(operationId: string, nowMs: number): Changes {
  return {
    ...enter(Step.QUEUED, nowMs),
    id: `${operationId}@${nowMs}`,
    wasBroken: false,
    isCordonedAsBroken: false,
    hasStarted: false,
  };
}

function observe(
  stored: MachineDisruptionSpec,
  operations: readonly PendingOperation[],
  facts: ProcedureFacts,
): Changes {
  const { evidence, nowMs } = facts;
  const isNew = stored.step === Step.UNCORDON;
  const condition = evidence && decideCondition(evidence, isNew ? {} : stored, nowMs);
  return {
    purpose: operations[0]?.purpose ?? Purpose.UNSPECIFIED,
    tickets: operations.map(({ operationId }) => operationId),
    hasStarted: operations.some(({ hasStarted, isSent }) =>
      hasStarted && (isSent || stored.hasStarted)
    ),
    ...condition?.times,
    ...observeCordon(stored, facts),
    ...observeReplicaWait(stored, facts),
    isBroken: condition?.kind === "broken",
    mustYield: false,
  };
}

const STEPS: Readonly<Record<Step, (situation: Situation) => Move>> = {
  [Step.QUEUED]: (situation) => {
    const { id, record, budget } = situation;
    const slot = budget?.grants.find(({ machine, disruption }) =>
      machine === id && disruption === record.id
    );
    const waiting = DisruptionReason.WaitingForDisruptionBudget();
    const wait = findWait(situation);
    const hasSlot = admits(slot, record.purpose);
    if (!wait && hasSlot && !lacksRolloutSlot(record)) {
      return beginAfterHooks(situation, begin(situation));
    }
    // The last uncordon has failed. The node uses the budget for nothing while it waits.
    const isLeftOver = record.cordoned && slot === undefined && situation.hasNode &&
      !isCordonRequested(situation);
    return whileQueued(situation, {
      waiting,
      ...wait,
      ...isLeftOver && { call: "uncordon", retryAfterMs: CALL_RETRY_MS },
    });
  },
  [Step.INSPECT]: (situation) => requeueForHooks(situation) ?? drain(situation),
  [Step.DRAIN]: drain,
  [Step.READY]: (situation) => {
    const { record, operations, current, cordon, nowMs } = situation;
    if (cordon === "lifted" || hasLostCordon(situation)) {
      return {
        changes: { ...enter(Step.INSPECT, nowMs), hasStarted: false },
        waiting: CORDONING,
        retryAfterMs: 0,
      };
    }
    // The earlier operation may have skipped the drain, and a user may have uncordoned the node.
    const added = record.purpose === Purpose.DRAIN && !record.isDrained
      ? operations
      : operations.filter(({ operationId }) => !current?.spec.tickets.includes(operationId));
    return needsDrain({ ...situation, operations: added })
      ? begin(situation)
      : withEarlyUncordon(situation, { ...planReboot(situation), ...planShutdown(situation) });
  },
  [Step.UNCORDON]: () => ({}),
};

/** A hold also stops a drain, and so does the budget if another machine has failed since. */
function findWait(situation: Situation): Move | undefined {
  const wait = findBudgetWait(situation);
  const waiting = findStoppingHold(situation) ??
    (wait && storedReason(wait.reasonCode, wait.reason, wait.reasonSubjects));
  const mustYield = wait?.mustYield === true || mustGiveWay(situation);
  return waiting && { changes: { mustYield }, waiting };
}

/** The operations that drain a broken machine for a limited time. Its pods may still serve. */
const CORRECTIONS = [Purpose.CONFIG, Purpose.UPGRADE, Purpose.REBOOT];

function needsDrain({ record, operations, drainMode, hasNode, evidence }: Situation): boolean {
  if (!hasNode || record.hasStarted) return false;
  // The pods of a broken machine may never terminate, so a requested drain follows its fix.
  const isFixFirst = record.isBroken && record.purpose !== Purpose.DRAIN;
  const drains = ({ purpose }: PendingOperation) =>
    CORRECTIONS.includes(purpose) && hasWorkingKubelet(evidence?.live) ||
    applies("drain", asGuarded({ ...record, purpose })) &&
      !(isFixFirst && purpose === Purpose.DRAIN);
  return operations.filter(drains).some(({ operationId, purpose }) =>
    purpose === Purpose.DRAIN ||
    drainMode !== "none" &&
      (purpose !== Purpose.CONFIG || drainMode === "strict" || isNodeChange(operationId))
  );
}

const CORDONING = RemovalReason.DrainingNode("cordoning the node");

function begin(situation: Situation): Move {
  if (!needsDrain(situation)) return skipDrain(situation);
  const { record, nowMs } = situation;
  const waived = isCorrection(record) &&
    { wasBroken: true, ...!record.cordoned && { isCordonedAsBroken: true } };
  const changes = { ...enter(Step.INSPECT, nowMs), ...waived };
  return { changes, waiting: CORDONING, retryAfterMs: 0 };
}

/** Whether the machine may go down without its drain. */
function isCorrection(record: MachineDisruptionSpec): boolean {
  return record.isBroken && !applies("drain", asGuarded(record));
}

function skipDrain({ record, hasNode, nowMs }: Situation): Move {
  const isRemoval = record.purpose === Purpose.REMOVAL;
  const drained = isRemoval && !hasNode && WITHOUT_NODE;
  const wasBroken = record.isBroken && !isRemoval;
  return { changes: { ...enter(Step.READY, nowMs), wasBroken, ...drained }, retryAfterMs: 0 };
}

function drain(situation: Situation): Move {
  const wait = findWait(situation);
  if (wait && (findStoppingHold(situation) || !findBudgetWait(situation)?.isDrainBlocker)) {
    return { ...wait, drainWait: DrainWait.HELD };
  }
  // The budget repeats a blocker to ask for the rollout slot, which an operation that has started
  // cannot return. Only another eviction shows that the blocker has ended.
  const move = continueDrain(situation);
  return { ...move, changes: { ...wait?.changes, ...move.changes } };
}

function continueDrain(situation: Situation): Move {
  const { record } = situation;
  const call = record.step === Step.INSPECT ? "inspect" : "drain";
  const hasTimedOut = record.drainWait === DrainWait.TIMED_OUT;
  const elapsedMs = countedMs(situation, instantMs(record.since), hasTimedOut);
  // The correction may be what brings the Kubernetes API back.
  const isGivenUp = isCorrection(record) &&
    (elapsedMs > CORRECTION_DRAIN_MS || call === "inspect" && record.blocker !== "");
  if (isGivenUp || !needsDrain(situation)) return skipDrain(situation);
  if (record.blocker === "") {
    const waiting = call === "drain" ? RemovalReason.DrainingNode("draining the node") : CORDONING;
    return { call, drain: drainRulesOf(situation), waiting, retryAfterMs: 0 };
  }
  const isLate = isDrainLate(situation);
  // An API that has listed the nodes is there, whatever it refuses afterwards.
  const hasNoApi = call === "inspect" && elapsedMs > NO_API_MS && !situation.awaitsOrderedReturn;
  const { onTimeout, withoutApi, advice } = endOfDrain(situation);
  if (isLate && onTimeout === "proceed" || hasNoApi && withoutApi === "proceed") {
    return skipDrain(situation);
  }
  const waiting = describeBlocker(record, isLate, advice);
  const drainWait = drainWaitOf(record, isLate);
  return { call, drain: drainRulesOf(situation), waiting, drainWait, retryAfterMs: CALL_RETRY_MS };
}

const UNCORDONING = RemovalReason.DrainingNode("uncordoning the node");

function beginUncordon(
  machine: Member,
  record: MachineDisruptionSpec,
  { nowMs }: Pick<ProcedureFacts, "nowMs">,
): Plan<typeof MachineDisruption, ProcedureAction> {
  const changes = { ...enter(Step.UNCORDON, nowMs), tickets: [], mustYield: false };
  return write(machine, record, { changes, waiting: UNCORDONING, retryAfterMs: 0 });
}

function planRelease(
  machine: Member,
  stored: MachineDisruptionSpec,
  { current, config, request, setNode, hasNode, nowMs }: ProcedureFacts,
): Plan<typeof MachineDisruption, ProcedureAction> {
  const record = { ...stored, rebootSlot: RebootSlot.UNSPECIFIED };
  const isLeaving = isBeingRemoved(machine.metadata, setNode?.metadata);
  if (isLeaving && current !== undefined && config !== undefined && !config.spec.removal) {
    // The removal is about to take the budget slot over.
    return write(machine, record, {});
  }
  const isRemoved = record.purpose === Purpose.REMOVAL && record.step !== Step.UNCORDON;
  const isGone = isLeaving && (isRemoved || record.blocker !== "");
  if (!record.cordoned || !hasNode || isGone) {
    // The record stays until a request to wipe disks has expired or its removal has begun.
    return request?.metadata.phase === "running"
      ? write(machine, { ...record, step: Step.UNCORDON, tickets: [], cordoned: false }, {})
      : { kind: "destroy", reason: "no operation takes the machine down" };
  }
  if (record.step !== Step.UNCORDON) return beginUncordon(machine, record, { nowMs });
  return write(machine, record, {
    call: "uncordon",
    waiting: record.blocker === ""
      ? UNCORDONING
      : storedReason(record.blockerCode, `${UNCORDONING.message}: ${record.blocker}`),
    retryAfterMs: record.blocker === "" ? 0 : CALL_RETRY_MS,
  });
}

function write(
  { metadata: { labels } }: Member,
  before: MachineDisruptionSpec,
  { changes, call, drain, request, waiting, drainWait = DrainWait.NONE, retryAfterMs = REQUEUE_MS }:
    Move,
): Write<typeof MachineDisruption, ProcedureAction> {
  const { message: reason = "", code: reasonCode = "", subjects = [] } = waiting ?? {};
  const record = {
    ...before,
    ...changes,
    drainWait,
    reason,
    reasonCode,
    reasonSubjects: [...subjects],
  };
  const isReported = REPORTED.includes(record.purpose) || record.step === Step.UNCORDON;
  return {
    kind: "write",
    labels,
    spec: record,
    retryAfterMs,
    ...waiting !== undefined && isReported && { waiting },
    ...call !== undefined &&
      { action: { call, record, ...drain && { drain }, ...request && { request } } },
  };
}
