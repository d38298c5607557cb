// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Distributes free machines among machine sets: control planes first, then sets of a fixed size,
 * then unlimited sets. A set does not allocate machines that a set of higher priority still needs.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  domainSizesOf,
  machineDomainOf,
  type Spread,
  takeEvenly,
} from "../../../resources/cluster/failure_domains.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { readDomains } from "../../shared/failure_domains.ts";
import {
  type CandidateReader,
  type Demand,
  findDemand,
  listFitting,
  whyNotFree,
} from "./candidates.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

type Status = Resource<typeof MachineStatus>;

/** The machines that a class offers to a set. */
export interface Supply {
  /** The machines to allocate, the preferred ones first. */
  readonly free: readonly string[];
  /** Why no more machines are available; empty if there are enough. */
  readonly shortage: string;
}

/** The parameters of a search for machines. */
export interface Search {
  readonly demand: Demand;
  readonly count: number;
  /** Former members of the set. They are allocated only if no other machine is free. */
  readonly former: readonly string[];
  /** A member that is about to be marked for replacement. */
  readonly replaced?: string;
}

const READY = { [LABEL_READY_TO_USE]: "" };

/** Finds machines for a set. */
export async function findSupply(
  set: Resource<typeof MachineSet>,
  { demand, count, former, replaced }: Search,
  reader: CandidateReader,
): Promise<Supply> {
  const ready = await listFitting(demand, READY, reader);
  const isFormer = ({ metadata }: Status): boolean => former.includes(metadata.id);
  const ordered = [...ready.filter((each) => !isFormer(each)), ...ready.filter(isFormer)];
  const hasAny = (await pick(ordered, demand, 1, new Set(), reader)).length > 0;
  const reserved = hasAny ? await findReserved(set, reader) : new Set<string>();
  const spread = hasAny ? await readSpread(set, reader, replaced) : undefined;
  const claim = { demand, count, spread, former };
  const free = hasAny ? await pickEvenly(ordered, claim, reserved, reader) : [];
  const isServed = free.length > 0 || count === Infinity && await hasNodes(set, reader);
  return { free, shortage: isServed ? "" : await explainShortage(set, demand, reader) };
}

async function hasNodes(
  { metadata }: Resource<typeof MachineSet>,
  reader: CandidateReader,
): Promise<boolean> {
  return (await reader.list(MachineSetNode, { labels: { [LABEL_MACHINE_SET]: metadata.id } }))
    .length > 0;
}

async function pick(
  machines: readonly Status[],
  demand: Demand,
  count: number,
  reserved: ReadonlySet<string>,
  reader: CandidateReader,
): Promise<string[]> {
  const picked: string[] = [];
  for (const machine of machines) {
    if (picked.length >= count) break;
    const { id, labels } = machine.metadata;
    if (reserved.has(id) || !labelsMatch(demand.queries, labels)) continue;
    if (await whyNotFree(machine, demand, reader) === undefined) picked.push(id);
  }
  return picked;
}

/** The failure domains of the machines that stay in a set. One that is replaced does not count. */
async function readSpread(
  set: Resource<typeof MachineSet>,
  reader: CandidateReader,
  replaced?: string,
): Promise<Spread | undefined> {
  // An unlimited set takes every machine.
  if (sizeOf(set) === Infinity) return undefined;
  const { id, labels } = set.metadata;
  const staying = (await reader.list(MachineSetNode, { labels: { [LABEL_MACHINE_SET]: id } }))
    .map(({ metadata }) => metadata)
    .filter(({ id, phase, annotations }) =>
      phase === "running" && !(ANNOTATION_REPLACE in annotations) && id !== replaced
    );
  const domains = await readDomains(reader, labels[LABEL_CLUSTER] ?? "", staying);
  return domains && { label: domains.label, present: [...domains.byMachine.values()] };
}

/** The machines that one or more sets are about to allocate. */
interface Claim {
  readonly demand: Demand;
  readonly count: number;
  readonly spread: Spread | undefined;
  readonly former?: readonly string[];
}

async function pickEvenly(
  machines: readonly Status[],
  { demand, count, spread, former = [] }: Claim,
  reserved: ReadonlySet<string>,
  reader: CandidateReader,
): Promise<string[]> {
  if (spread === undefined) return await pick(machines, demand, count, reserved, reader);
  const free = await pick(machines, demand, Infinity, reserved, reader);
  const labels = new Map(machines.map(({ metadata }) => [metadata.id, metadata.labels]));
  const domainOf = (id: string) => machineDomainOf(spread.label, labels.get(id) ?? {});
  const sizes = domainSizesOf(spread.present);
  const { fresh = [], used = [] } = Object.groupBy(
    free,
    (id) => former.includes(id) ? "used" : "fresh",
  );
  const first = takeEvenly("join", fresh, count, domainOf, sizes);
  return [...first, ...takeEvenly("join", used, count - first.length, domainOf, sizes)];
}

/** Sets of a lower rank are served first. */
export function rankOf(set: Resource<typeof MachineSet>): number {
  return (sizeOf(set) === Infinity ? 2 : 0) + (isControlPlane(set.metadata) ? 0 : 1);
}

/** The machines that sets of higher priority are about to allocate. */
async function findReserved(
  set: Resource<typeof MachineSet>,
  reader: CandidateReader,
): Promise<ReadonlySet<string>> {
  const reserved = new Set<string>();
  if (rankOf(set) === 0) return reserved;
  const [sets, allocations] = await Promise.all([
    reader.list(MachineSet),
    reader.list(MachineSetAllocation),
  ]);
  const known = new Map(allocations.map(({ metadata, spec }) => [metadata.id, spec]));
  // Sets with the same class and version share one pass over the machines, unless they spread.
  const claims = new Map<string, Claim>();
  for (const other of sets) {
    const { id, phase, labels } = other.metadata;
    if (phase !== "running" || rankOf(other) >= rankOf(set)) continue;
    // A set may have been scaled up since its last reconciliation.
    const { wanted = 0, missing = 0 } = known.get(id) ?? {};
    const count = missing + Math.max(0, sizeOf(other) - wanted);
    const demand = count === 0 ? undefined : await findDemand(other, reader);
    if (demand === undefined || demand.isProvided) continue;
    const cluster = await reader.find(Cluster, labels[LABEL_CLUSTER] ?? "");
    if (findHold({ cluster: cluster?.metadata }, "modify") !== undefined) continue;
    const spread = await readSpread(other, reader);
    const key = spread ? id : `${demand.version} ${allocationOf(other)?.name}`;
    claims.set(key, { demand, spread, count: count + (claims.get(key)?.count ?? 0) });
  }
  const ready = claims.size === 0 ? [] : await reader.list(MachineStatus, { labels: READY });
  for (const claim of claims.values()) {
    for (const machine of await pickEvenly(ready, claim, reserved, reader)) reserved.add(machine);
  }
  return reserved;
}

async function explainShortage(
  set: Resource<typeof MachineSet>,
  demand: Demand,
  reader: CandidateReader,
): Promise<string> {
  const name = `class "${allocationOf(set)?.name}"`;
  const fitting = await listFitting(demand, {}, reader);
  if (fitting.length === 0) return `no machine fits ${name}${await explainLabels(demand, reader)}`;
  const counts = new Map<string, number>();
  for (const machine of fitting) {
    const why = await whyNotFree(machine, demand, reader) ?? "kept for a set that is served first";
    counts.set(why, (counts.get(why) ?? 0) + 1);
  }
  const parts = [...counts].map(([why, count]) => `${count} ${why}`);
  return `${fitting.length === 1 ? "1 machine fits" : `${fitting.length} machines fit`} ${name}: ${
    parts.join(", ")
  }`;
}

/** Names the first selector term that no machine matches. Usually that is a typo. */
async function explainLabels(
  { queries, isProvided }: Demand,
  reader: CandidateReader,
): Promise<string> {
  if (isProvided) return ": none has come from its provider yet";
  for (const term of queries.flatMap(({ terms }) => terms)) {
    if ((await reader.list(MachineStatus, { terms: [term] })).length > 0) continue;
    const labelled = await reader.list(MachineStatus, {
      terms: [{ ...term, op: "exists", invert: false }],
    });
    return labelled.length === 0
      ? `: none has the label "${term.key}"`
      : `: none meets its condition on the label "${term.key}"`;
  }
  return ": none meets all of its conditions at once";
}
