// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reduces explanations to their root causes, grouped and ordered by severity. @module */

import { create } from "@bufbuild/protobuf";
import {
  codesOf,
  parseSeverity,
  type Reason,
  SEVERITIES,
  SHOW_WAIT_AFTER_MS,
} from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { MachineState, type Obstacle, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { Cause, Explanation } from "./explanation.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { isOverdue } from "./overdue.ts";
import { linkSymptoms } from "./symptoms.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";

/** Equal findings, and their form for clients. */
export interface Problem {
  readonly first: Cause;
  readonly causes: readonly Cause[];
  readonly obstacle: Obstacle;
}

const MAX_SYMPTOMS = 8;
const MAX_REFS = 20;

/** As symptoms, these only repeat that their machines are not connected. */
const LOST_CONTACT = codesOf(ServerReason.SiteUnreachable, ServerReason.ClusterUnreachable);

/** These blockers do not end by themselves within a minute. */
const LASTING: ReadonlySet<string> = new Set([
  RolloutReason.ClusterPaused,
  RolloutReason.AllClustersPaused,
  RolloutReason.RolloutPaused,
  RolloutReason.ClusterLocked,
  RolloutReason.MachineLocked,
  RolloutReason.OutsideMaintenanceWindow,
  MachineReason.MachineDisconnected,
  MachineReason.MachinePoweredOff,
  ClusterReason.KubernetesAPIDown,
  BackupReason.EtcdRestoredWithoutMachines,
].map(({ code }) => code));

/** Whether a wait needs a person, or has blocked progress for more than a moment. */
export function isFault({ severity, code }: Omit<Reason, "message">, ageMs: number): boolean {
  if (severity !== "blocked") return severity === "actionRequired";
  return LASTING.has(code) || ageMs >= SHOW_WAIT_AFTER_MS;
}

/** The findings of an explanation, without those that only follow from others. */
export function causesOf(explanation: Explanation): Cause[] {
  const all: Cause[] = [];
  const visit = (path: readonly Explanation[], node: Explanation, ref: Ref | undefined): void => {
    const { finding, because } = node;
    const isCovered = finding?.isVague && path.some((above) => above.finding !== undefined);
    const here = [...path, node];
    const before = all.length;
    for (const child of because) visit(here, child, child.ref ?? ref);
    if (finding === undefined || ref === undefined || isCovered) return;
    const cause = { ...finding, ref, path: here };
    if (!isSummary(cause)) return void all.push(cause);
    if (all.slice(before).some(({ reason }) => rank(reason) >= rank(cause.reason))) return;
    // No finding below is urgent enough to be the cause, and their summaries add nothing.
    all.push(...all.splice(before).filter((below) => !isSummary(below)), cause);
  };
  visit([], explanation, explanation.ref);
  const worst = all.reduce(
    (high, cause) => isSummary(cause) ? high : Math.max(high, rank(cause.reason)),
    -1,
  );
  const telling = all.filter((cause) => !isSummary(cause) || rank(cause.reason) > worst);
  // Controllers copy messages from each other. Among equal messages, the wait that names a blocker
  // is the origin.
  const same = Map.groupBy(telling, ({ ref, reason }) => `${ref.id} ${reason.message}`);
  return [...same.values()].flatMap((causes) =>
    causes.toSorted((a, b) => rank(b.reason) - rank(a.reason) || blockers(b) - blockers(a)).slice(
      0,
      1,
    )
  );
}

/** Groups equal causes; the most urgent problem comes first, then the most frequent. */
export function groupProblems(all: readonly Cause[], nowMs: number): Problem[] {
  // That a machine is not ready adds nothing to its incident.
  const isNotReady = ({ reason }: Cause) => reason.code === MachineReason.MachineNotReady.code;
  const failed = new Set(all.flatMap((one) => one.incident && !isNotReady(one) ? one.ref.id : []));
  const telling = all.filter((one) => !isNotReady(one) || !failed.has(one.ref.id));
  const byKey = new Map<string, Problem>();
  for (const [key, causes] of Map.groupBy(linkSymptoms(telling), keyOf)) {
    const first = causes.findLast(({ ref }) => ref.id === causes[0]?.ref.id);
    if (first) byKey.set(key, { first, causes, obstacle: describeGroup(first, causes, nowMs) });
  }
  const problems = [...byKey.values()]
    .sort(({ obstacle: a }, { obstacle: b }) => rank(b) - rank(a) || b.count - a.count);
  for (const problem of problems) {
    const { causedBy } = problem.first;
    const cause = causedBy && byKey.get(ownKeyOf(causedBy))?.obstacle;
    if (causedBy === undefined || cause === undefined) continue;
    cause.clusters = [...new Set([...cause.clusters, ...problem.obstacle.clusters])].sort();
    cause.isOutage ||= problem.obstacle.isOutage && problem.obstacle.isFault;
    if (isOverdue(problem.obstacle)) {
      Object.assign(cause, { severity: "actionRequired", needsPerson: true, isFault: true });
      cause.symptoms.unshift(...symptomOf(problem));
    } else if (cause.symptoms.length < MAX_SYMPTOMS) cause.symptoms.push(...symptomOf(problem));
  }
  return problems;
}

/** Equal findings have the same key. */
export function ownKeyOf({ reason, general }: Cause): string {
  return `${reason.code} ${general}`;
}

function keyOf(cause: Cause): string {
  return cause.causedBy ? `${ownKeyOf(cause)}\n${ownKeyOf(cause.causedBy)}` : ownKeyOf(cause);
}

/** Leaves out the copies of a cause, and the errors of the calls that it makes fail. */
function symptomOf({ first, obstacle }: Problem): Obstacle[] {
  const { code, severity, count, machine, machineNames } = obstacle;
  const isFailedCall = first.wait?.state === "failing" && first.wait.code === code;
  if (isFailedCall || obstacle.causedBy === code || LOST_CONTACT.has(code)) return [];
  const reason = code === ClusterReason.KubernetesAPIDown.code ? first.general : obstacle.reason;
  return [create(ObstacleSchema, { code, severity, reason, count, machine, machineNames })];
}

function describeGroup(first: Cause, group: readonly Cause[], nowMs: number): Obstacle {
  const causes = [...new Map(group.map((cause) => [cause.ref.id, cause])).values()];
  const listed = causes.slice(0, MAX_REFS);
  const { reason, general } = first;
  const isSame = causes.every((other) => other.reason.message === reason.message);
  const oldestMs = group.reduce((ms, cause) => Math.min(ms, cause.sinceMs || ms), Infinity);
  const names = causes.flatMap(({ machine }) => machine ? machine.name || machine.id : []);
  const sinceMs = isFinite(oldestMs) ? Math.max(0, oldestMs) : 0;
  return create(ObstacleSchema, {
    code: reason.code,
    severity: reason.severity,
    reason: isSame ? reason.message : general.replaceAll("<machine>", () => listedNames(names)),
    count: causes.length,
    refs: listed.map(({ ref }) => ref),
    since: Math.floor(sinceMs / 1000),
    attempts: group.reduce((most, { wait }) => Math.max(most, wait?.attempts ?? 0), 0),
    needsPerson: reason.severity === "actionRequired",
    isOutage: causes.some(isOutage),
    clusters: [...new Set(causes.flatMap(({ cluster }) => cluster || []))].sort(),
    isFault: isFault(reason, nowMs - sinceMs) || causes.some(awaitsLostMachine),
    causedBy: first.causedBy?.reason.code ?? "",
    ...first.incident && { incident: first.incident },
    machine: first.machine?.id ?? "",
    machineNames: listed.flatMap(({ machine }) => machine ? machine.name || machine.id : []),
    isMissing: first.path[0]?.isMissing === true,
    chain: first.path.map(({ text, ref }) => ({ text, ...ref && { ref } })),
  });
}

/** A removal that waits for a lost machine lasts as long as that machine is lost. */
function awaitsLostMachine({ machine, reason: { code } }: Cause): boolean {
  return code === RemovalReason.RemovalBlocked.code && machine?.state === MachineState.OFFLINE;
}

function isOutage({ machine, reason: { code } }: Cause): boolean {
  const ofCluster = [
    ClusterReason.KubernetesAPIDown,
    EtcdReason.EtcdQuorumLost,
    EtcdReason.EtcdNoSpace,
    EtcdReason.EtcdCorrupt,
  ];
  return ofCluster.some((each) => each.code === code) ||
    machine?.isDown === true && machine.cause?.code === code;
}

/** The urgency of a severity. */
export function rank({ severity }: Reason | Obstacle): number {
  return SEVERITIES.indexOf(parseSeverity(severity));
}

/** Whether a cause only follows from other waits. */
export function isSummary({ reason }: Cause): boolean {
  return findReason(reason.code)?.isSummary === true;
}

function blockers({ wait }: Cause): number {
  return wait?.blockers.length ?? 0;
}
