// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one procedure that takes a machine down: wait for a grant, cordon and drain the node, let the
 * operations act, and uncordon the node when none of them wants it down any more.
 *
 * Operations that meet on one machine share its grant, so a fix reaches a machine that an earlier
 * change has broken. A machine that stays unready is not drained: its pods would never terminate.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../base/reason.ts";
import { sh } from "../../base/shell.ts";
import type { Plan, Write } from "../../cosi/plan.ts";
import { instantMs, type Resource } from "../../cosi/resource.ts";
import {
  type ClusterDisruptionsSpec,
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
  MachineDisruptionSpecSchema,
  RequestedRebootSchema,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { SETTINGS, type Settings } from "../../resources/cluster/settings.ts";
import type { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { storedReason } from "../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../resources/reasons/disruption.ts";
import { RemovalReason } from "../../resources/reasons/removal.ts";
import { type GatedChange, HEALTH_POLL_MS } from "../health/gate.ts";
import type { Verdict } from "../health/stabilization.ts";
import { isNodeTicket } from "./clearance.ts";
import { type Demand, type DemandFacts, findRequest, listDemands } from "./demands.ts";

/** The inputs of the procedure, in addition to the ClusterMachine. */
export interface ProcedureFacts extends DemandFacts {
  readonly budget: ClusterDisruptionsSpec | undefined;
  readonly settings: Settings;
  readonly drainMode: NonNullable<Settings["drain"]>;
  /** The machine has a node, and its cluster a Kubernetes endpoint. */
  readonly hasNode: boolean;
  /** Absent until this server has observed the machine. */
  readonly isReady: boolean | undefined;
  readonly isReachable: boolean;
  readonly restoreHold: Reason | undefined;
  /** Before a requested reboot: the health checks that fail. */
  readonly failing?: readonly string[];
  readonly baseline?: GatedChange["baseline"];
  /** After a requested reboot: the verdict of the health gate. */
  readonly verdict?: Verdict;
}

/** A call to Kubernetes or Talos, whose result updates the record. */
export interface ProcedureAction {
  readonly call: "inspect" | "drain" | "uncordon" | "reboot" | "deleteRequest";
  readonly record: MachineDisruptionSpec;
}

/** Changed fields of a MachineDisruption. */
export type Changes = Partial<Omit<MachineDisruptionSpec, "$typeName" | "$unknown">>;

interface Move {
  readonly changes?: Changes;
  readonly call?: ProcedureAction["call"];
  readonly waiting?: Reason;
  readonly retryAfterMs?: number;
}

interface Situation extends ProcedureFacts {
  readonly id: string;
  readonly record: MachineDisruptionSpec;
  readonly demands: readonly Demand[];
}

type Member = Resource<typeof ClusterMachine>;

/** A machine counts as broken when it has not been ready for this long, in ms. */
const BROKEN_MS = 60_000;
/** Some drains are skipped when the Kubernetes API does not answer within this time, in ms. */
const KUBERNETES_TIMEOUT_MS = 60_000;
/** A machine that is not back this long after a requested reboot needs an operator, in ms. */
const REBOOT_MS = 15 * 60_000;
const CALL_RETRY_MS = 2_000;
/** The requeue interval while a timeout may expire, in ms. */
const REQUEUE_MS = 10_000;

/** The other operations report their waits themselves. */
const REPORTED = [Purpose.REBOOT, Purpose.DRAIN, Purpose.REPAIR];

/** The fields that begin a step. */
export function enter(step: Step, nowMs: number): Changes {
  const drain = step === Step.READY ? {} : { isDrained: false };
  const cleared = { blocker: "", blockerCode: "", pods: [], hasListedPods: false };
  return { step, since: timestampFromMs(nowMs), ...drain, ...cleared };
}

/** Plans the next step of a machine's disruption. */
export function planDisruption(
  machine: Member,
  facts: ProcedureFacts,
): Plan<typeof MachineDisruption, ProcedureAction> {
  const { current, request } = facts;
  const stored = current?.spec ?? create(MachineDisruptionSpecSchema, { step: Step.UNCORDON });
  if (request?.metadata.phase === "running" && findRequest(machine, facts) === undefined) {
    return write(machine, stored, { call: "deleteRequest", retryAfterMs: 0 });
  }
  const demands = listDemands(machine, facts);
  const [first] = demands;
  if (first === undefined) return planRelease(machine, stored, facts);

  const isOver = stored.step === Step.UNCORDON;
  // The grant ends with the uncordon. If that fails, the next operation may be the fix.
  if (isOver && stored.cordoned && stored.blocker === "") {
    return planRelease(machine, stored, facts);
  }
  const begun = isOver
    ? { ...enter(Step.QUEUED, facts.nowMs), id: `${first.ticket}@${facts.nowMs}` }
    : {};
  const record = { ...stored, ...begun, ...observe(stored, demands, facts) };
  const situation = { ...facts, id: machine.metadata.id, record, demands };
  return write(machine, record, STEPS[record.step](situation));
}

function observe(
  stored: MachineDisruptionSpec,
  demands: readonly Demand[],
  facts: ProcedureFacts,
): Changes {
  const { isReachable, nowMs } = facts;
  // No fix can reach an unreachable machine, and it may be healthy when it is back.
  const isReady = facts.isReady === undefined ? undefined : facts.isReady || !isReachable;
  const before = stored.step === Step.UNCORDON ? undefined : stored.unreadySince;
  const unreadySince = isReady === undefined
    ? before
    : isReady
    ? undefined
    : before ?? timestampFromMs(nowMs);
  const isLasting = demands.some(({ isForUnhealthy }) => isForUnhealthy) ||
    nowMs - instantMs(unreadySince) >= BROKEN_MS;
  return {
    purpose: demands[0]?.purpose ?? Purpose.UNSPECIFIED,
    tickets: demands.map(({ ticket }) => ticket),
    hasStarted: demands.some(({ hasStarted }) => hasStarted),
    unreadySince,
    isBroken: isReady === false && isLasting,
    mustYield: false,
  };
}

const STEPS: Readonly<Record<Step, (situation: Situation) => Move>> = {
  [Step.QUEUED]: (situation) => {
    const { id, record, budget } = situation;
    const isGranted = budget?.grants.some(({ machine, disruption }) =>
      machine === id && disruption === record.id
    );
    const waiting = DisruptionReason.WaitingForDisruptionBudget();
    return findWait(situation) ?? (isGranted ? begin(situation) : { waiting });
  },
  [Step.INSPECT]: drain,
  [Step.DRAIN]: drain,
  [Step.READY]: (situation) => {
    const { record, demands, current } = situation;
    // The earlier operation may have skipped the drain, and a user may have uncordoned the node.
    const added = record.purpose === Purpose.DRAIN && !record.isDrained
      ? demands
      : demands.filter(({ ticket }) => !current?.spec.tickets.includes(ticket));
    return needsDrain({ ...situation, demands: added }) ? begin(situation) : reboot(situation);
  },
  [Step.UNCORDON]: () => ({}),
};

/** The budget can also stop a machine that has a grant, if another has failed since. */
function findWait({ id, budget, restoreHold, record }: Situation): Move | undefined {
  if (restoreHold !== undefined && !record.hasStarted) return { waiting: restoreHold };
  const wait = budget?.waits.find(({ machine }) => machine === id);
  return wait && {
    changes: { mustYield: wait.mustYield },
    waiting: storedReason(wait.reasonCode, wait.reason),
  };
}

function needsDrain({ record, demands, drainMode, hasNode }: Situation): boolean {
  if (!hasNode || record.hasStarted) return false;
  if (record.isBroken && record.purpose !== Purpose.DRAIN) return false;
  return demands.some(({ purpose, ticket }) =>
    purpose === Purpose.DRAIN ||
    purpose !== Purpose.REPAIR && drainMode !== "none" &&
      (purpose !== Purpose.CONFIG || drainMode === "strict" || isNodeTicket(ticket))
  );
}

const CORDONING = RemovalReason.DrainingNode("cordoning the node");

function begin(situation: Situation): Move {
  if (!needsDrain(situation)) return skipDrain(situation);
  return { changes: enter(Step.INSPECT, situation.nowMs), waiting: CORDONING, retryAfterMs: 0 };
}

function skipDrain({ nowMs }: Situation): Move {
  return { changes: enter(Step.READY, nowMs), retryAfterMs: 0 };
}

function drain(situation: Situation): Move {
  const { record, settings, nowMs } = situation;
  const wait = findWait(situation);
  if (wait !== undefined) return wait;
  if (!needsDrain(situation)) return skipDrain(situation);
  const call = record.step === Step.INSPECT ? "inspect" : "drain";
  if (record.blocker === "") {
    const waiting = call === "drain" ? RemovalReason.DrainingNode("draining the node") : CORDONING;
    return { call, waiting, retryAfterMs: 0 };
  }
  const elapsedMs = nowMs - instantMs(record.since);
  const isLate = elapsedMs > settings.drainTimeoutMs;
  const hasNoApi = !record.hasListedPods && elapsedMs > KUBERNETES_TIMEOUT_MS;
  const { onTimeout, withoutApi, advice } = endOfDrain(situation);
  if (isLate && onTimeout === "proceed" || hasNoApi && withoutApi === "proceed") {
    return skipDrain(situation);
  }
  const waiting = isLate
    ? RemovalReason.DrainTimedOut(
      `the node cannot be drained: ${record.blocker}; add capacity or relax the ` +
        `PodDisruptionBudget, or ${advice}`,
    )
    : storedReason(record.blockerCode, `draining the node: ${record.blocker}`);
  return { call, waiting, retryAfterMs: CALL_RETRY_MS };
}

type Ending = "block" | "proceed";

/** What a drain does when it times out and when it finds no Kubernetes API, and how to force it. */
function endOfDrain(
  { id, record, settings, drainMode, cluster }: Situation,
): { readonly onTimeout: Ending; readonly withoutApi: Ending; readonly advice: string } {
  const { rebootAnyway } = settings;
  switch (record.purpose) {
    case Purpose.REMOVAL: {
      const ending = drainMode === "strict" ? "block" : "proceed";
      const advice = `wipe it with its pods' data with "${sh`batuta ctl machine release ${id}`}"`;
      return { onTimeout: ending, withoutApi: ending, advice };
    }
    case Purpose.UPGRADE: {
      const isForced = rebootAnyway === "always" || rebootAnyway === cluster?.spec.talosVersion;
      const advice = 'stop the pods with "batuta ctl cluster upgrade --reboot-anyway"';
      return { onTimeout: isForced ? "proceed" : "block", withoutApi: "block", advice };
    }
    case Purpose.DRAIN: {
      const advice = `end the drain with "${sh`batuta ctl machine uncordon ${id}`}"`;
      return { onTimeout: "block", withoutApi: "block", advice };
    }
    default: {
      // The patch or the reboot may be what brings the API back.
      const onTimeout = rebootAnyway === "always" ? "proceed" : "block";
      const advice = `stop the pods with the annotation "${SETTINGS.rebootAnyway.key}: always"`;
      return { onTimeout, withoutApi: "proceed", advice };
    }
  }
}

/** Carries out a requested reboot. Its boot is stored first, so a later boot gets no second call. */
function reboot(situation: Situation): Move {
  const { record, demands, boot, upgrade, verdict, nowMs } = situation;
  const { ticket } = demands.find(({ purpose }) => purpose === Purpose.REBOOT) ?? {};
  if (ticket === undefined) return {};
  const { RebootInProgress, RebootStalled } = DisruptionReason;
  if (situation.restoreHold !== undefined) return { waiting: situation.restoreHold };
  const progress = record.reboot?.ticket === ticket ? record.reboot : undefined;
  if (progress === undefined || progress.boot === boot && progress.sent === undefined) {
    if (record.purpose === Purpose.UPGRADE && upgrade?.spec.step !== UpgradeStep.RECOVER) {
      return { waiting: RebootInProgress("the Talos upgrade of the machine goes first") };
    }
    if (!situation.isReachable) return { waiting: RebootInProgress("the machine is unreachable") };
    const waiting = RebootInProgress("requesting a reboot");
    if (progress === undefined) {
      const tolerated = [...situation.failing ?? []];
      const changes = {
        reboot: create(RequestedRebootSchema, {
          ticket,
          boot,
          tolerated,
          baseline: situation.baseline,
        }),
      };
      return { changes, waiting, retryAfterMs: 0 };
    }
    return {
      call: "reboot",
      waiting: record.blocker ? storedReason(record.blockerCode, record.blocker) : waiting,
      retryAfterMs: CALL_RETRY_MS,
    };
  }
  if (progress.boot === boot && situation.isReady === false && !situation.isReachable) {
    // Some machines keep their WireGuard key, so going down is the only sign of their reboot.
    const waiting = RebootInProgress("the machine is rebooting");
    return { changes: { reboot: { ...progress, boot: "" } }, waiting, retryAfterMs: 0 };
  }
  if (verdict?.isPassed) return { call: "deleteRequest", retryAfterMs: 0 };
  const finding = verdict?.reason ?? "the machine is rebooting";
  const isLate = nowMs - instantMs(progress.sent ?? record.since) > REBOOT_MS;
  return {
    waiting: isLate ? RebootStalled(finding) : RebootInProgress(finding),
    retryAfterMs: isLate ? REQUEUE_MS : HEALTH_POLL_MS,
  };
}

function planRelease(
  machine: Member,
  record: MachineDisruptionSpec,
  { current, config, request, hasNode, nowMs }: ProcedureFacts,
): Plan<typeof MachineDisruption, ProcedureAction> {
  const isLeaving = machine.metadata.phase !== "running";
  if (isLeaving && current !== undefined && config !== undefined && !config.spec.removal) {
    // The removal is about to take the grant over.
    return write(machine, record, {});
  }
  const isGone = isLeaving && (record.purpose === Purpose.REMOVAL || record.blocker !== "");
  if (!record.cordoned || !hasNode || isGone) {
    // The record stays until a request to wipe disks has expired or its removal has begun.
    return request?.metadata.phase === "running"
      ? write(machine, { ...record, step: Step.UNCORDON, tickets: [], cordoned: false }, {})
      : { kind: "destroy", reason: "no operation takes the machine down" };
  }
  const waiting = RemovalReason.DrainingNode("uncordoning the node");
  if (record.step !== Step.UNCORDON) {
    const changes = { ...enter(Step.UNCORDON, nowMs), tickets: [], mustYield: false };
    return write(machine, record, { changes, waiting, retryAfterMs: 0 });
  }
  return write(machine, record, {
    call: "uncordon",
    waiting: record.blocker === ""
      ? waiting
      : storedReason(record.blockerCode, `${waiting.message}: ${record.blocker}`),
    retryAfterMs: record.blocker === "" ? 0 : CALL_RETRY_MS,
  });
}

function write(
  { metadata: { labels } }: Member,
  before: MachineDisruptionSpec,
  { changes, call, waiting, retryAfterMs = REQUEUE_MS }: Move,
): Write<typeof MachineDisruption, ProcedureAction> {
  const { message: reason = "", code: reasonCode = "" } = waiting ?? {};
  const record = { ...before, ...changes, reason, reasonCode };
  const isReported = REPORTED.includes(record.purpose) || record.step === Step.UNCORDON;
  return {
    kind: "write",
    labels,
    spec: record,
    retryAfterMs,
    ...waiting !== undefined && isReported && { waiting },
    ...call !== undefined && { action: { call, record } },
  };
}
