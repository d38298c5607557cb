// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads all nodes and pods of a cluster, once for all controllers that ask at about the same time. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { type Placement, readPlacement } from "../../../adapters/kubernetes/placement_objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";

/** The calls of {@linkcode readSharedPlacement}. */
export interface PlacementPorts {
  readonly kubernetes: Pick<KubernetesApi, "list">;
  readonly clock: Pick<Clock, "nowMs">;
}

interface Reading {
  readonly placement: Placement;
  readonly atMs: number;
}

/** A reading is used again for this long per pod, in ms, so only a large cluster's is ever old. */
const REUSE_MS_PER_POD = 10;
const MAX_REUSE_MS = 20_000;

/** By API client and cluster. */
const READINGS = new WeakMap<object, Map<string, Reading>>();

/** A string says why the cluster could not be read, also if the signal has aborted. */
export async function readSharedPlacement(
  { kubernetes, clock }: PlacementPorts,
  target: KubernetesTarget,
  signal: AbortSignal,
): Promise<Placement | string> {
  const readings = READINGS.get(kubernetes) ?? new Map<string, Reading>();
  READINGS.set(kubernetes, readings);
  for (const [cluster, { placement, atMs }] of readings) {
    const reuseMs = Math.min(placement.pods.length * REUSE_MS_PER_POD, MAX_REUSE_MS);
    if (Math.abs(clock.nowMs() - atMs) >= reuseMs) readings.delete(cluster);
  }
  try {
    const reading = readings.get(target.cluster) ?? {
      placement: await readPlacement((path) => kubernetes.list(target, path, { signal })),
      atMs: clock.nowMs(),
    };
    readings.set(target.cluster, reading);
    return reading.placement;
  } catch (error) {
    if (codeOf(error) === undefined && !signal.aborted) throw error;
    return signal.aborted ? "listing the pods takes too long" : formatError(error);
  }
}
