// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the defragmentation of a cluster's etcd: one member at a time, and the leader last.
 *
 * A full etcd is compacted first, because it refuses the write with which Kubernetes starts a
 * compaction. Its members report the freed space late, so each full file is then defragmented.
 *
 * The next member is stored first, which takes its API server out of the load balancer. The call
 * follows only if the guards still pass. After a crash the same member gets the call again, and
 * etcd answers it when the first has ended, so two members are never blocked at once.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Reason, withContext } from "../../../lib/base/reason.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  EtcdCompaction,
  type EtcdDatabase,
  type EtcdDefragmentationRun as Run,
  EtcdDefragmentationRunSchema,
  type EtcdDefragmentationSpec,
  type EtcdDefragmentationStatusSpec,
} from "../../../proto/gen/batuta/etcd_database_pb.ts";
import {
  type EtcdDefragmentationStatus,
  NOSPACE,
} from "../../../resources/cluster/etcd_database.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import {
  COMPACTION_RETRY_MS,
  DEFRAGMENT_DRAIN_MS,
  DEFRAGMENT_PAUSE_MS,
  DEFRAGMENT_REST_MS,
  NOSPACE_REST_MS,
} from "../timers.ts";
import { gainsEnough, hasRoom, isNearQuota, staysFull, wasUseless } from "./database_size.ts";
import { type Databases, findDatabaseProblem } from "./database_status.ts";
import { faultTolerance } from "./quorum.ts";

/** The stored status. */
export type Status = Omit<EtcdDefragmentationStatusSpec, "$typeName" | "$unknown">;

/** What decides whether a run exists. None of it needs a call. */
export interface RunFacts {
  readonly current: Status | undefined;
  readonly request: Pick<EtcdDefragmentationSpec, "request" | "now" | "cancel"> | undefined;
  readonly isAutomatic: boolean;
  /** The pauses that are not in effect, and that `now` therefore does not pass later. */
  readonly inactivePauses: readonly string[];
  /** The last poll. */
  readonly polled: Databases | undefined;
  readonly nowMs: number;
}

/** What all members have just reported. */
export interface Members extends Databases {
  /** The machine of the leader. */
  readonly leader: string;
}

/** The fresh evidence for the next step of a run. */
export interface Evidence {
  /** Absent if a guard has refused before etcd was asked, or a member has not answered. */
  readonly members?: Members | undefined;
  readonly refusal: Reason | undefined;
  /** The load balancer keeps the API server of the next member, because it has no other. */
  readonly staysListed?: boolean;
}

/** The inputs of the plan. */
export interface DefragmentationFacts extends RunFacts {
  /** Present during a run. */
  readonly evidence: Evidence | undefined;
  /** The load balancer still lists the API server of the run's machine. */
  readonly isListed: boolean;
}

/** A call to a machine. */
export type Call =
  | { readonly kind: "compact" }
  | { readonly kind: "defragment"; readonly machine: string }
  | { readonly kind: "disarm" };

type DefragmentationPlan = Plan<typeof EtcdDefragmentationStatus, Call>;

const NEVER: Status = {
  request: "",
  results: [],
  error: "",
  hasDisarmed: false,
  compactionError: "",
};
const RECHECK_MS = 10_000;

/** The status after a new request, or after an automatic run has become due or was turned off. */
export function withRun(facts: RunFacts): Status {
  const { current: status = NEVER, request, isAutomatic, inactivePauses, nowMs } = facts;
  const started = (changes: Partial<Run>): Status => ({
    ...status,
    run: { ...status.run ?? create(EtcdDefragmentationRunSchema), ...changes },
    error: "",
    hasDisarmed: false,
  });
  if (request?.request && request.request !== status.request) {
    const next = !request.cancel
      ? started({ isRequested: true, now: request.now, respectedPauses: [...inactivePauses] })
      : status.run
      ? ended(status, nowMs, "it was canceled")
      : status;
    return { ...next, request: request.request };
  }
  if (status.run?.now) {
    const respectedPauses = [...new Set([...status.run.respectedPauses, ...inactivePauses])];
    return { ...status, run: { ...status.run, respectedPauses } };
  }
  if (status.run) return status.run.isRequested || isAutomatic ? status : ended(status, nowMs);
  return isNeeded(facts) && restMsOf(facts) === 0 ? started({}) : status;
}

/** The status without its run. The load balancer then lists every API server again. */
export function ended(status: Status, nowMs: number, error = ""): Status {
  return { ...status, run: undefined, finished: timestampFromMs(nowMs), error };
}

/** Whether etcd has the alarm `NOSPACE`, and no other. */
export function isOnlyFull({ alarms }: Databases): boolean {
  return alarms.length > 0 && alarms.every(({ type }) => type === NOSPACE);
}

function isNeeded({ isAutomatic, polled, current = NEVER }: RunFacts): boolean {
  if (!isAutomatic || polled === undefined) return false;
  return polled.alarms.length > 0 ? isOnlyFull(polled) : hasDueMember(current, polled);
}

function hasDueMember(status: Status, polled: Databases): boolean {
  return findNext({ ...status, run: undefined }, { ...polled, leader: "" }) !== undefined;
}

/** An etcd that has stayed full is compacted again later, because Events expire meanwhile. */
function intervalMsOf({ current = NEVER, polled }: RunFacts): number {
  if (!polled?.alarms.length) return DEFRAGMENT_REST_MS;
  if (mayDisarm(polled) || hasDueMember(current, polled)) return NOSPACE_REST_MS;
  return current.compactionError === "" ? DEFRAGMENT_REST_MS : COMPACTION_RETRY_MS;
}

function restMsOf(facts: RunFacts): number {
  const { current, nowMs } = facts;
  const restMs = intervalMsOf(facts);
  return current?.finished
    ? Math.max(0, restMs - Math.abs(nowMs - instantMs(current.finished)))
    : 0;
}

function isCompactionDue({ run }: Status, etcd: Databases): boolean {
  return isOnlyFull(etcd) && run?.compaction === EtcdCompaction.NOT_TRIED;
}

/** The member to defragment next; absent if none is left, or a compaction comes first. */
export function findNext(status: Status, members: Members): EtcdDatabase | undefined {
  if (isCompactionDue(status, members)) return undefined;
  const { databases, alarms, leader } = members;
  const { isRequested = false, done = [], machine = "", compaction } = status.run ?? {};
  // All members have the same data, but one may have finished a compaction before the others.
  const inUseBytes = Math.min(...databases.map((each) => each.inUseBytes));
  const gains = (database: EtcdDatabase): boolean => gainsEnough({ ...database, inUseBytes });
  const isDue = (database: EtcdDatabase): boolean => {
    if (isRequested) return true;
    if (compaction !== EtcdCompaction.DONE && wasUseless(status.results, database)) return false;
    // Without a spare member, a defragmentation interrupts the Kubernetes API.
    return alarms.length === 0
      ? faultTolerance(databases.length) > 0 && gains(database)
      : gains(database) || isNearQuota(database);
  };
  const left = databases.filter((each) => !done.includes(each.machine) && isDue(each));
  return left.find((each) => each.machine === machine) ??
    left.find((each) => each.machine !== leader) ?? left[0];
}

/** Whether Talos's call, which clears every alarm, would clear only `NOSPACE`, and for good. */
export function mayDisarm(etcd: Databases): boolean {
  return isOnlyFull(etcd) && etcd.databases.every(hasRoom);
}

/** Plans the next step. */
export function planDefragmentation(facts: DefragmentationFacts): DefragmentationPlan {
  const { evidence: { members, refusal } = { refusal: undefined }, nowMs } = facts;
  const status = withRun(facts);
  const { run } = status;
  if (run === undefined) return planIdle(status, facts);
  const end = (error?: string): DefragmentationPlan => ({
    kind: "write",
    spec: ended(status, nowMs, error),
    retryAfterMs: 0,
  });
  if (members?.alarms.some(({ type }) => type !== NOSPACE)) {
    return end(findDatabaseProblem(members)?.message);
  }
  if (refusal !== undefined || members === undefined) {
    // An automatic run that waits for a window is no problem, unless etcd is full.
    const isShown = run.isRequested || Boolean(facts.polled?.alarms.length);
    return {
      kind: "write",
      spec: { ...status, run: { ...run, machine: "", reason: refusal?.message ?? "" } },
      ...refusal && isShown &&
        { waiting: withContext("the defragmentation of etcd waits", refusal) },
      retryAfterMs: RECHECK_MS,
    };
  }
  if (isCompactionDue(status, members)) {
    return step(status, run, "compacting etcd", 0, { kind: "compact" });
  }
  const next = findNext(status, members);
  if (next !== undefined) return planMember(status, run, next.machine, members, facts);
  if (mayDisarm(members)) {
    return step(status, { ...run, machine: "" }, "disarming the alarm NOSPACE", 0, {
      kind: "disarm",
    });
  }
  return end(members.alarms.length > 0 ? findDatabaseProblem(members, status)?.message : "");
}

function planMember(
  status: Status,
  run: Run,
  machine: string,
  { alarms, databases }: Members,
  { isListed, evidence, nowMs }: DefragmentationFacts,
): DefragmentationPlan {
  const elapsedMs = Math.abs(nowMs - instantMs(run.since));
  const leaving = `taking the API server on ${machine} out of the load balancer`;
  if (run.machine !== machine) {
    const restMs = alarms.length === 0 && run.done.length > 0 ? DEFRAGMENT_PAUSE_MS - elapsedMs : 0;
    return restMs > 0
      ? step(status, { ...run, machine: "" }, "pausing before the next member", restMs)
      : step(status, { ...run, machine, since: timestampFromMs(nowMs) }, leaving, 0);
  }
  const awaitsBalancer = isListed && !evidence?.staysListed;
  if (databases.length > 1 && (awaitsBalancer || elapsedMs < DEFRAGMENT_DRAIN_MS)) {
    return step(status, run, leaving, Math.max(1_000, DEFRAGMENT_DRAIN_MS - elapsedMs));
  }
  const reason = `defragmenting the etcd member on ${machine}`;
  // The step is stored once more, because clients see nothing that is written with the call.
  return step(
    status,
    run,
    reason,
    0,
    run.reason === reason ? { kind: "defragment", machine } : undefined,
  );
}

function step(
  status: Status,
  run: Run,
  reason: string,
  retryAfterMs: number,
  action?: Call,
): DefragmentationPlan {
  return {
    kind: "write",
    spec: { ...status, run: { ...run, reason } },
    waiting: EtcdReason.EtcdDefragmenting(reason),
    retryAfterMs,
    ...action && { action },
  };
}

function planIdle(status: Status, facts: RunFacts): DefragmentationPlan {
  if (status === NEVER) return { kind: "destroy", reason: "etcd was never defragmented" };
  const rested = { ...facts, current: status };
  if (!isNeeded(rested)) return { kind: "write", spec: status };
  // The alarm's own problem reports an etcd in which no space can be freed.
  const isReported = staysFull(status.results, facts.polled?.databases ?? []);
  return {
    kind: "write",
    spec: status,
    ...status.error !== "" && !isReported &&
      { waiting: EtcdReason.EtcdDefragmentationFailed(status.error) },
    retryAfterMs: restMsOf(rested),
  };
}
