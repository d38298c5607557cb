// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns findings into the answer for a user: causes first, each with its remedies. @module */

import { create } from "@bufbuild/protobuf";
import { type Obstacle, RemedySchema } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { Row } from "../fleet/row.ts";
import type { Cause } from "./explanation.ts";
import type { FindingReader } from "./findings.ts";
import { groupProblems, type Problem, rank } from "./problems.ts";
import { isOverdue } from "./overdue.ts";
import { listRemedies } from "../remedies/table.ts";
import { codesOf } from "../../../lib/base/reason.ts";

/** The recovery of a full etcd waits for these, so they come before it. */
const BLOCKS_DEFRAGMENTATION = codesOf(EtcdReason.EtcdMemberUnhealthy, EtcdReason.EtcdDiskTooFull);

/** Limits the cost of a scan for notifications. */
const MAX_TIED = 8;

/** The problems behind some findings, at most `limit`. The first one is the leading cause. */
export async function diagnose(
  reader: FindingReader,
  causes: readonly Cause[],
  limit: number,
): Promise<{ obstacles: Obstacle[]; omitted: number }> {
  const all = groupProblems(causes, reader.nowMs).sort((a, b) =>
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
    if (obstacle?.remedies.length) return problem.causes;
  }
  return first.causes;
}

/** Adds the remedies of each cause. Those of a problem of several clusters are for the first one. */
export async function withRemedies(
  reader: FindingReader,
  problems: readonly Problem[],
): Promise<Obstacle[]> {
  const obstacles: Obstacle[] = [];
  for (const { first, causes, obstacle } of problems) {
    const here = causes.filter(({ cluster }) => cluster === first.cluster);
    const remedies = first.causedBy ? [] : await listRemedies({
      reader,
      code: obstacle.code,
      cluster: first.cluster ?? "",
      ref: first.ref,
      blockers: first.wait?.blockers ?? [],
      machines: distinct(here.flatMap(({ machine }) => machine ?? [])),
      named: distinct(here.flatMap(({ named = [] }) => named)),
      isOverdue: obstacle.symptoms.some(isOverdue),
    });
    obstacles.push({ ...obstacle, remedies: remedies.map((one) => create(RemedySchema, one)) });
  }
  return obstacles;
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
    isFault && [problem, ...symptoms].some((each) => BLOCKS_DEFRAGMENTATION.has(each.code)),
    isOutage && isFault,
    needsPerson || isOutage,
    Math.max(...[problem, ...symptoms].map(rank)),
    remedies.length > 0,
  ].map(Number);
}

function distinct(machines: readonly Row[]): Row[] {
  return [...new Map(machines.map((machine) => [machine.id, machine])).values()];
}
