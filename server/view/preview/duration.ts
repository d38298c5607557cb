// SPDX-License-Identifier: AGPL-3.0-or-later

/** Estimates how long rollouts take while every machine stays healthy. @module */

import { aboutDuration } from "../../../lib/base/words.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Effect, SetDuration } from "./context.ts";
import { periodMsOf } from "../../../controllers/rollout/gate/period.ts";
import type { WaveChange } from "../../../controllers/rollout/scheduling/waves.ts";

/**
 * The assumed time of one machine's turn besides its stabilization period, in ms. A control plane is
 * always probed, and Talos reports its static pods only every 15 seconds. Most workers are not probed.
 */
const WORK_MS = {
  inert: { controlPlane: 3_000, worker: 3_000 },
  apply: { controlPlane: 30_000, worker: 10_000 },
  kubernetes: { controlPlane: 35_000, worker: 15_000 },
  reboot: { controlPlane: 120_000, worker: 120_000 },
  upgrade: { controlPlane: 140_000, worker: 140_000 },
} as const;

/** What a machine does in its turn. */
export type Work = Exclude<keyof typeof WORK_MS, "inert">;

/** Shorter estimates are not worth a line. */
export const SHORTEST_ESTIMATE_MS = 60_000;

/** The assumed length of one machine's turn, or of a wave. */
export function assumeTurnMs(
  state: StateView,
  cluster: string,
  work: Work,
  isControlPlane: boolean,
  change?: WaveChange,
): number {
  const maintenance = peekResource(state, ClusterMaintenance, cluster)?.spec;
  const { controlPlane, worker } = WORK_MS[change?.isInert ? "inert" : work];
  return (isControlPlane ? controlPlane : worker) +
    periodMsOf(maintenance, isControlPlane, change?.impact ?? "any");
}

/** The time that all sets of a cluster need. */
export function totalMsOf(durations: readonly SetDuration[]): number {
  const { inSequence = [], atOnce = [] } = Object.groupBy(
    durations,
    ({ isInSequence }) => isInSequence ? "inSequence" : "atOnce",
  );
  const canaryMs = Math.max(0, ...atOnce.map(({ canaryMs = 0 }) => canaryMs));
  const longestMs = Math.max(0, ...atOnce.map(({ ms, canaryMs = 0 }) => ms - canaryMs));
  return inSequence.reduce((total, { ms }) => total + ms, canaryMs + longestMs);
}

/** One sentence for each cluster whose rollouts take long. */
export function predictDurations(effects: readonly Effect[]): Effect[] {
  const byCluster = Map.groupBy(effects.filter(({ duration }) => duration), ({ ref }) => ref.id);
  return byCluster.values().flatMap((own) => {
    const [first] = own;
    const ms = totalMsOf(own.flatMap(({ duration }) => duration ?? []));
    if (first === undefined || ms < SHORTEST_ESTIMATE_MS) return [];
    const assumed = own.some(({ disruption }) => disruption)
      ? `, if a drain and a reboot take ${aboutDuration(WORK_MS.reboot.worker / 1000)}`
      : "";
    const text = `The rollout in ${first.ref.id} takes ${aboutDuration(ms / 1000)}${assumed}.`;
    return [{ ref: first.ref, weight: Weight.NOTHING, text }];
  }).toArray();
}
