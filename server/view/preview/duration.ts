// SPDX-License-Identifier: AGPL-3.0-or-later

/** Estimates how long rollouts take while every machine stays healthy. @module */

import { aboutDuration } from "../../../lib/base/words.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { stabilizationMsOf } from "../../../resources/maintenance/timings.ts";
import type { Effect, SetDuration } from "./context.ts";

/** The assumed time of one machine's turn before its stabilization period, in ms. */
const WORK_MS = { apply: 3_000, kubernetes: 20_000, reboot: 120_000, upgrade: 180_000 } as const;

/** What a machine does in its turn. */
export type Work = keyof typeof WORK_MS;

/** Shorter estimates are not worth a line. */
export const SHORTEST_ESTIMATE_MS = 60_000;

/** The assumed length of one machine's turn, or of a wave. */
export function assumeTurnMs(
  state: StateView,
  cluster: string,
  work: Work,
  isControlPlane: boolean,
): number {
  const maintenance = peekResource(state, ClusterMaintenance, cluster)?.spec;
  return WORK_MS[work] + stabilizationMsOf(maintenance, isControlPlane);
}

/** The time that all sets of a cluster need. */
export function totalMsOf(durations: readonly SetDuration[]): number {
  const sum = (all: readonly SetDuration[]) => all.reduce((total, { ms }) => total + ms, 0);
  return sum(durations.filter(({ isInSequence }) => isInSequence)) +
    Math.max(0, ...durations.filter(({ isInSequence }) => !isInSequence).map(({ ms }) => ms));
}

/** One sentence for each cluster whose rollouts take long. */
export function predictDurations(effects: readonly Effect[]): Effect[] {
  const byCluster = Map.groupBy(effects.filter(({ duration }) => duration), ({ ref }) => ref.id);
  return byCluster.values().flatMap((own) => {
    const [first] = own;
    const ms = totalMsOf(own.flatMap(({ duration }) => duration ?? []));
    if (first === undefined || ms < SHORTEST_ESTIMATE_MS) return [];
    const assumed = own.some(({ disruption }) => disruption)
      ? `, if a drain and a reboot take ${aboutDuration(WORK_MS.reboot / 1000)}`
      : "";
    const text = `The rollout in ${first.ref.id} takes ${aboutDuration(ms / 1000)}${assumed}.`;
    return [{ ref: first.ref, weight: Weight.NOTHING, text }];
  }).toArray();
}
