// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Summarizes a list of machines: counts by state, and label names.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import { SYSTEM_LABEL_PREFIX } from "./filter_terms.ts";
import { machineRef, type MachineRow, type MachineState, STATES_BY_SEVERITY } from "./row.ts";
import { sortedBy } from "../text/order.ts";

/** What a page shows about a list of machines. */
interface Summary {
  /** How many machines are in each state. */
  readonly counts: Readonly<Record<MachineState, number>>;
  /** The number of clusters that the machines are in. */
  readonly clusters: number;
  /** The machines that are neither ready nor in maintenance mode. */
  readonly unsettled: readonly MachineRow[];
}

const SUMMARIES = new WeakMap<readonly MachineRow[], Summary>();

/** Reads a list once for all components, because a large one is replaced four times a second. */
export function summarize(rows: readonly MachineRow[]): Summary {
  const known = SUMMARIES.get(rows);
  if (known !== undefined) return known;
  const counts = { running: 0, changing: 0, attention: 0, offline: 0, free: 0 };
  const clusters = new Set([""]);
  const unsettled: MachineRow[] = [];
  let lastCluster = "";
  for (const row of rows) {
    if (row.cluster !== lastCluster) clusters.add(lastCluster = row.cluster);
    if (row.state === "running") counts.running++;
    else if (row.state === "free") counts.free++;
    else unsettled.push(row);
  }
  for (const { state } of unsettled) counts[state]++;
  const summary = { counts, clusters: clusters.size - 1, unsettled };
  SUMMARIES.set(rows, summary);
  return summary;
}

/** How many machines are in each state. */
export function countStates(rows: readonly MachineRow[]): Summary["counts"] {
  return summarize(rows).counts;
}

/** Returns a sort key that is lower for more severe states. */
export function weightOf({ state }: MachineRow): number {
  return STATES_BY_SEVERITY.indexOf(state);
}

/** Returns the machines that are neither ready nor in maintenance mode, most severe first. */
export function unsettledMachineRefs(rows: readonly MachineRow[]): Ref[] {
  return sortedBy(summarize(rows).unsettled, weightOf).map(machineRef);
}

/**
 * Returns all label names: user labels, then system labels that have values, without the prefix.
 */
export function listLabelNames(rows: readonly MachineRow[]): string[] {
  const [given, own] = [new Set<string>(), new Set<string>()];
  for (const labels of new Set(rows.map(({ labels }) => labels))) {
    for (const name in labels) {
      if (!name.startsWith(SYSTEM_LABEL_PREFIX)) given.add(name);
      else if (labels[name]) own.add(name.slice(SYSTEM_LABEL_PREFIX.length));
    }
  }
  own.delete("cluster");
  return [...new Set([...[...given].sort(), ...[...own].sort()])];
}
