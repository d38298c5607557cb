// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts instead of lists. @module */

import type { Ref } from "../../../cosi/resource.ts";
import { OWN_LABELS } from "./filter.ts";
import { machineRef, type MachineRow, type MachineState, STATES_BY_WEIGHT } from "./row.ts";
import { sortedBy } from "../text/order.ts";

/** How many machines are in each state. */
export function countStates(rows: readonly MachineRow[]): Record<MachineState, number> {
  const counts = { running: 0, changing: 0, attention: 0, offline: 0, free: 0 };
  for (const { state } of rows) counts[state]++;
  return counts;
}

/** Smaller for what is worse. */
export function weightOf({ state }: MachineRow): number {
  return STATES_BY_WEIGHT.indexOf(state);
}

/** The machines that there is something to explain about, the worst first. */
export function restlessRefs(rows: readonly MachineRow[]): Ref[] {
  const restless = rows.filter(({ state }) => state !== "running" && state !== "free");
  return sortedBy(restless, weightOf).map(machineRef);
}

/** Machines that want a person for the same reason. */
export interface Trouble {
  readonly state: MachineState;
  readonly reason: string;
  readonly rows: readonly MachineRow[];
  readonly clusters: readonly string[];
  /** Of the one that has it longest; 0 where unknown. */
  readonly sinceMs: number;
}

/** The most frequent first. A machine that is off counts only where a cluster misses it. */
export function listTroubles(all: readonly MachineRow[]): Trouble[] {
  return (["attention", "offline"] as const).flatMap((state) => {
    const hit = all.filter((row) => row.state === state && (state === "attention" || row.cluster));
    return [...Map.groupBy(hit, ({ reason }) => reason)].map(([reason, rows]) => ({
      state,
      reason,
      rows,
      clusters: [...new Set(rows.map(({ cluster }) => cluster))].filter(Boolean),
      sinceMs: rows.reduce((first, { sinceMs }) => Math.min(first || sinceMs, sinceMs || first), 0),
    })).sort((a, b) => b.rows.length - a.rows.length);
  });
}

/** The names of all labels: those of users, then the server's own that have values, in short. */
export function listLabelNames(rows: readonly MachineRow[]): string[] {
  const [given, own] = [new Set<string>(), new Set<string>()];
  for (const labels of new Set(rows.map(({ labels }) => labels))) {
    for (const name in labels) {
      if (!name.startsWith(OWN_LABELS)) given.add(name);
      else if (labels[name]) own.add(name.slice(OWN_LABELS.length));
    }
  }
  own.delete("cluster");
  return [...new Set([...[...given].sort(), ...[...own].sort()])];
}
