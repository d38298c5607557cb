// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the open problems of the server and of all its clusters and machines. The Fleet page,
 * lists, the doctor, metrics and notifications all show this list.
 *
 * It has the findings of `explain` that are faults or outages. They are taken from the machine
 * table's index, so the cost follows the number of problems and not the size of the fleet.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { parseSeverity } from "../../../lib/base/reason.ts";
import { findingOfLostCluster } from "./lost_cluster.ts";
import { type Metadata, refOf, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { inSlices, longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import type { Row } from "../fleet/row.ts";
import type { Fleet, Lease } from "../fleet/table.ts";
import {
  findingOf,
  findingOfQuorum,
  findingOfRestore,
  findingOfWait,
  type FindingReader,
} from "./findings.ts";
import { findOwner } from "../remedies/owner.ts";
import { listLeadingCauses } from "./diagnosis.ts";
import type { Cause } from "./explanation.ts";
import { isFault, isSummary, rank } from "./problems.ts";
import { describeResource } from "./render.ts";
import { lastingFindings, listAffected } from "./lasting.ts";
import { findStall, isOverdue } from "./overdue.ts";
import { linkSymptoms } from "./symptoms.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";

/** A problem of one resource. */
export interface OpenProblem extends Cause {
  /** The resource that reports it, which decides who sees it. */
  readonly source: Metadata;
  /** Empty if it belongs to no cluster. */
  readonly cluster: string;
  /** `explain` leads with it in its cluster. Only {@linkcode readOpenProblems} sets this. */
  readonly isLeading?: boolean;
}

interface Facts {
  readonly state: StateView;
  readonly rows: ReadonlyMap<string, Row>;
  readonly nowMs: number;
}

const TYPES = new Map(CATALOGUE.map((type) => [type.type, type]));

/** Lists the problems once. */
export async function readOpenProblems(
  { state, fleet, clock }: { state: StateView; fleet: Fleet; clock: Pick<Clock, "nowMs"> },
): Promise<OpenProblem[]> {
  using lease = fleet({});
  const nowMs = clock.nowMs();
  const all = await listOpenProblems(state, lease, nowMs);
  const facts = { state, rows: await lease.refresh(), nowMs };
  const keyOf = ({ ref, reason }: Cause): string => `${ref.id} ${reason.code}`;
  const leading = new Set<string>();
  for (const [cluster, own] of Map.groupBy(all, ({ cluster }) => cluster)) {
    if (cluster === "") continue;
    await longLoops.pause();
    for (const cause of await listLeadingCauses(readerIn(facts, cluster), own)) {
      leading.add(keyOf(cause));
    }
  }
  return all.map((each) => leading.has(keyOf(each)) ? { ...each, isLeading: true } : each);
}

/** Lists the problems, for a viewer that keeps the machine table. */
export async function listOpenProblems(
  state: StateView,
  { refresh, suspects }: Pick<Lease, "refresh" | "suspects">,
  nowMs: number,
): Promise<OpenProblem[]> {
  const facts = { state, rows: await refresh(), nowMs };
  const refusals = listResources(state, JoinRefusal).map((each) => ofRefusal(facts, each));
  const refused = new Set(refusals.map(({ ref }) => ref.id));
  const [ofMachines, ofWaits]: [OpenProblem[], OpenProblem[]] = [[], []];
  await inSlices([...suspects.machines], (id) => {
    const problem = ofMachine(facts, id);
    const isRefusal = problem?.reason.code === MachineReason.MachineCredentialsMismatch.code &&
      refused.has(id);
    if (problem !== undefined && !isRefusal) ofMachines.push(problem);
    return false;
  });
  await inSlices([...suspects.waits.values()], (wait) => {
    const row = facts.rows.get(wait.spec.itemId);
    // The row of a machine that requires action or is away has chosen among its waits.
    const isCovered = row && (row.cause?.severity === "actionRequired" ||
      !(row.flags & MachineFlag.CONNECTED));
    const problem = isCovered ? undefined : ofWait(facts, wait);
    if (problem !== undefined) ofWaits.push(problem);
    return false;
  });
  const lasting: OpenProblem[] = [];
  await inSlices(listAffected(state), (id) => {
    lasting.push(...ofLasting(facts, id));
    return false;
  });
  const faults = withoutCopies([...ofMachines, ...ofWaits]);
  const stalls = faults.flatMap((each) =>
    isOverdue(each.reason) ? ofStall(facts, each, faults) : []
  );
  const own = [...refusals, ...faults, ...stalls, ...lasting];
  const ofClusters: OpenProblem[] = [];
  const restored = listResources(state, RestoreCheck).map(({ metadata }) => metadata.id);
  await inSlices([...new Set([...own.map(({ cluster }) => cluster), ...restored])], (cluster) => {
    ofClusters.push(...ofCluster(facts, cluster));
    return false;
  });
  return linkSymptoms([...ofClusters, ...own]);
}

/** A wait that is normally no fault is one if an operation has exceeded its deadline in it. */
function ofStall(facts: Facts, overdue: OpenProblem, all: readonly OpenProblem[]): OpenProblem[] {
  const { cluster, named = [] } = overdue;
  const normal = [...named.map(({ id }) => id), cluster]
    .flatMap((id) => listResources(facts.state, ControllerWait, { [LABEL_ITEM_ID]: id }))
    .flatMap((wait) => wait.spec.severity === "progress" ? problemOfWait(facts, wait) ?? [] : [])
    .filter((problem) => problem.cluster === cluster && !isSummary(problem));
  const stall = findStall(overdue, [...all.filter((each) => each.cluster === cluster), ...normal]);
  return normal.filter((problem) => problem === stall);
}

function ofCluster(facts: Facts, cluster: string): OpenProblem[] {
  const ref = refOf(Cluster, cluster);
  const source = facts.state.peek(ref)?.metadata;
  const reader = readerIn(facts, cluster);
  if (source === undefined) return [];
  return [
    findingOfQuorum(reader, cluster) ?? findingOfLostCluster(reader, cluster),
    findingOfRestore(reader, cluster),
  ].flatMap((finding) => finding ? { ...finding, ref, cluster, source, path: [] } : []);
}

function ofRefusal({ rows }: Facts, { metadata, spec }: Resource<typeof JoinRefusal>): OpenProblem {
  const { id } = metadata;
  const reason = { code: spec.code, severity: parseSeverity(spec.severity), message: spec.reason };
  return {
    ...findingOf(() => undefined, id, reason),
    ref: refOf(JoinRefusal, id),
    cluster: rows.get(id)?.cluster ?? "",
    sinceMs: writtenMs({ ...metadata, updated: metadata.created }),
    source: metadata,
    path: [],
  };
}

function ofMachine({ rows }: Facts, id: string): OpenProblem | undefined {
  const machine = rows.get(id);
  if (machine?.cause === undefined) return undefined;
  const { cause, cluster, sinceMs, metadata: source, reason: general } = machine;
  const { reason, named = [] } = findingOf(finderIn(rows, cluster), id, cause);
  const ref = refOf(MachineStatus, id);
  return { reason, general, machine, named, cluster, sinceMs, source, ref, path: [] };
}

function ofLasting({ state, rows }: Facts, id: string): OpenProblem[] {
  const machine = rows.get(id);
  if (machine === undefined) return [];
  const place = { cluster: machine.cluster, source: machine.metadata, path: [] };
  const ref = refOf(MachineStatus, id);
  return lastingFindings(state, machine).map((finding) => ({ ...finding, ...place, ref }));
}

function ofWait(facts: Facts, wait: Resource<typeof ControllerWait>): OpenProblem | undefined {
  const problem = problemOfWait(facts, wait);
  const ageMs = facts.nowMs - (problem?.sinceMs ?? 0);
  return problem && isFault(problem.reason, ageMs) ? problem : undefined;
}

function problemOfWait(
  { state, rows, nowMs }: Facts,
  { metadata: source, spec }: Resource<typeof ControllerWait>,
): OpenProblem | undefined {
  const type = TYPES.get(spec.itemType);
  // A machine that is lost has a problem of its own, and a planned reboot is none.
  if (type === undefined || spec.code === MachineReason.MachineDisconnected.code) return undefined;
  const ref = refOf(type, spec.itemId);
  const cluster = permissionsOf(type).cluster?.by === "id"
    ? ref.id
    : state.peek(ref)?.metadata.labels[LABEL_CLUSTER] ?? rows.get(ref.id)?.cluster ?? "";
  const finding = findingOfWait(readerIn({ state, rows, nowMs }, cluster), spec);
  return {
    ...finding,
    ref,
    cluster,
    source,
    path: [{ text: describeResource(ref), ref, because: [] }],
  };
}

function readerIn({ state, rows, nowMs }: Facts, cluster: string): FindingReader {
  return {
    peek: (ref) => state.peek(ref),
    snapshot: (...query) => state.snapshot(...query),
    findMachine: finderIn(rows, cluster),
    findOwner: (id) => findOwner(state, id, nowMs),
    nowMs,
  };
}

/** Whoever may read a cluster's problem may not know the machines of other clusters. */
function finderIn(rows: Facts["rows"], cluster: string) {
  return (id: string): Row | undefined => {
    const row = rows.get(id);
    return row?.cluster === cluster ? row : undefined;
  };
}

/** Machine sets and clusters repeat the problems of their machines, or sum them up. */
function withoutCopies(all: readonly OpenProblem[]): OpenProblem[] {
  const ofMachines = new Set<string>();
  const worst = new Map<string, number>();
  for (const { machine, cluster, reason } of all) {
    if (machine === undefined) continue;
    ofMachines.add(`${cluster} ${reason.code}`);
    worst.set(cluster, Math.max(worst.get(cluster) ?? 0, rank(reason)));
  }
  const own = all.filter((problem) => {
    const { machine, cluster, reason } = problem;
    if (machine !== undefined) return true;
    return !ofMachines.has(`${cluster} ${reason.code}`) &&
      !(isSummary(problem) && (worst.get(cluster) ?? -1) >= rank(reason));
  });
  const keyOf = ({ ref, reason, machine }: OpenProblem) =>
    `${machine ? "" : ref.type} ${ref.id} ${reason.code}`;
  return [...new Map(own.map((problem) => [keyOf(problem), problem])).values()];
}
