// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns findings into the answer for a user: causes first, each with its remedies. @module */

import { create } from "@bufbuild/protobuf";
import { type Obstacle, RemedySchema } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { Row } from "../fleet/row.ts";
import type { Cause } from "./explanation.ts";
import type { FindingReader } from "./findings.ts";
import { groupProblems, ownKeyOf, type Problem, rank } from "./problems.ts";
import { isOverdue } from "./overdue.ts";
import { listRemedies } from "../remedies/list.ts";
import { codesOf, subjectsOf } from "../../../lib/base/reason.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";
import { isSpecific, type Remedy } from "../../../resources/reasons/remedy.ts";
import { cancelRemovals } from "../remedies/membership.ts";
import { isServerCause, withServerFaults } from "./server_causes.ts";

/** The recovery of a full etcd waits for these, so they come before it. */
const BLOCKS_DEFRAGMENTATION = codesOf(EtcdReason.EtcdMemberUnhealthy, EtcdReason.EtcdDiskTooFull);

/** A problem's `command` is never one with these losses, because scripts may run it. */
const ERASING: readonly Remedy["loss"][] = ["disk", "data"];

/** Limits the cost of a scan for notifications. */
const MAX_TIED = 8;

/** The problems behind some findings, at most `limit`. The first one is the leading cause. */
export async function diagnose(
  reader: FindingReader,
  causes: readonly Cause[],
  limit: number,
): Promise<{ obstacles: Obstacle[]; omitted: number }> {
  const all = groupProblems(withServerFaults(reader, causes), reader.nowMs).sort((a, b) =>
    byCauseFirst(a.obstacle, b.obstacle)
  );
  const obstacles = (await withRemedies(reader, all.slice(0, limit))).sort(byCauseFirst);
  return { obstacles, omitted: all.length - obstacles.length };
}

/** The findings of the problem that {@linkcode diagnose} puts first. Only a tie needs remedies. */
export async function listLeadingCauses(
  reader: FindingReader,
  causes: readonly Cause[],
): Promise<readonly Cause[]> {
  const [first, ...others] = groupProblems(causes, reader.nowMs).sort((a, b) =>
    byCauseFirst(a.obstacle, b.obstacle)
  );
  if (first === undefined) return [];
  const tied = others.filter(({ obstacle }) => byCauseFirst(first.obstacle, obstacle) === 0);
  for (const problem of tied.length > 0 ? [first, ...tied.slice(0, MAX_TIED)] : []) {
    const [obstacle] = await withRemedies(reader, [problem]);
    if (obstacle?.remedies.some(isSpecific)) return problem.causes;
  }
  return first.causes;
}

/** Adds the remedies of each cause. Those of a problem of several clusters are for the first one. */
export async function withRemedies(
  reader: FindingReader,
  problems: readonly Problem[],
): Promise<Obstacle[]> {
  const byKey = new Map<string, Remedy[]>();
  for (const problem of problems.filter(({ first }) => !first.causedBy)) {
    byKey.set(ownKeyOf(problem.first), await remediesOf(reader, problem));
  }
  return problems.map(({ first, obstacle }) => {
    // The usual advice for a symptom can do harm: without a quorum, it destroys etcd's last copy.
    const cause = first.causedBy ?? first;
    const remedies = byKey.get(ownKeyOf(cause)) ?? [];
    const [next] = remedies;
    const isNormal = cause.reason.severity === "progress" && !obstacle.needsPerson;
    return {
      ...obstacle,
      nextStep: isNormal && findReason(cause.reason.code)?.outlook || next?.description ||
        adviceOf(cause.reason.code),
      command: next && !ERASING.includes(next.loss) ? next.command : "",
      remedies: first.causedBy ? [] : remedies.map((one) => create(RemedySchema, one)),
    };
  });
}

async function remediesOf(
  reader: FindingReader,
  { first, causes, obstacle }: Problem,
): Promise<Remedy[]> {
  const here = causes.filter(({ cluster }) => cluster === first.cluster);
  const situation = {
    reader,
    code: obstacle.code,
    cluster: first.cluster ?? "",
    ref: first.ref,
    blockers: first.wait?.blockers ?? [],
    machines: distinct(here.flatMap(({ machine }) => machine ?? [])),
    named: distinct(here.flatMap(({ named = [] }) => named)),
    rollouts: subjectsOf(first.reason, "rollout"),
    workloads: [...new Set(here.flatMap(({ reason }) => subjectsOf(reason, "workload")))],
    isOverdue: obstacle.symptoms.some(isOverdue),
  };
  const remedies = await listRemedies(situation);
  if (obstacle.severity === "progress") return remedies;
  // Giving up a removal ends any wait of it, but is the last thing that its author wants.
  const cancellations = cancelRemovals(situation)
    .filter(({ command }) => remedies.every((remedy) => remedy.command !== command));
  return [...remedies, ...cancellations];
}

/** Sorts causes before symptoms, and the cause to end first before the others. */
export function byCauseFirst(a: Obstacle, b: Obstacle): number {
  const ofA = priorityOf(a);
  return priorityOf(b).map((value, at) => value - (ofA[at] ?? 0)).find(Boolean) ?? 0;
}

function priorityOf(problem: Obstacle): number[] {
  const { causedBy, code, isOutage, isFault, needsPerson, symptoms, remedies } = problem;
  return [
    causedBy === "",
    code === EtcdReason.EtcdQuorumLost.code,
    isServerCause(code) && symptoms.length > 0,
    isFault && [problem, ...symptoms].some((each) => BLOCKS_DEFRAGMENTATION.has(each.code)),
    isOutage && isFault,
    needsPerson || isOutage,
    Math.max(...[problem, ...symptoms].map(rank)),
    remedies.some(isSpecific),
  ].map(Number);
}

function distinct(machines: readonly Row[]): Row[] {
  return [...new Map(machines.map((machine) => [machine.id, machine])).values()];
}
