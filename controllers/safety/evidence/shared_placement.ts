// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads all nodes and pods of a cluster, once for all controllers that ask at about the same time. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  CRON_JOBS,
  DEPLOYMENTS,
  type ListedController,
  readPlacementObjects,
  STATEFUL_SETS,
} from "../../../adapters/kubernetes/cluster_objects.ts";
import {
  type Collection,
  type ListCalls,
  listerOf,
  type ListObjects,
  noneIfNotFound,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import type { Placement } from "../../../adapters/kubernetes/placement_objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";

/** The calls of {@linkcode readSharedPlacement}. */
export interface PlacementPorts {
  readonly kubernetes: ListCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

interface Reading {
  /** Absent if its caller has given up. */
  readonly result: Promise<Placement | string | undefined>;
  /** When it ended, and for how long it is used again; absent while it runs. */
  ended?: { readonly atMs: number; readonly reuseMs: number };
}

/** A reading is used again for this long per pod, in ms, so only a large cluster's is ever old. */
const REUSE_MS_PER_POD = 10;
const MAX_REUSE_MS = 20_000;

/** By API client and cluster. */
const READINGS = new WeakMap<object, Map<string, Reading>>();

/** A string says why the cluster could not be read, also if the signal has aborted. */
export async function readSharedPlacement(
  ports: PlacementPorts,
  target: KubernetesTarget,
  signal: AbortSignal,
): Promise<Placement | string> {
  const readings = READINGS.get(ports.kubernetes) ?? new Map<string, Reading>();
  READINGS.set(ports.kubernetes, readings);
  while (!signal.aborted) {
    for (const [cluster, { ended }] of readings) {
      if (ended && Math.abs(ports.clock.nowMs() - ended.atMs) >= ended.reuseMs) {
        readings.delete(cluster);
      }
    }
    const reading = readings.get(target.cluster) ?? startReading(ports, target, signal);
    readings.set(target.cluster, reading);
    const result = await untilAborted(reading.result, signal);
    if (result !== undefined) return result;
  }
  return "listing the pods takes too long";
}

/** Also reads how Deployments update, and the templates of workloads without pods. */
export async function readPlacementWithStrategies(list: ListObjects): Promise<Placement> {
  const { nodes, pods } = await readPlacementObjects(list);
  const running = new Set(pods.map(({ workload }) => workload));
  const tryRead = (collection: Collection<ListedController>) =>
    readCollection(list, collection).catch(noneIfNotFound);
  const deployments = await tryRead(DEPLOYMENTS);
  const templates = [...deployments, ...await tryRead(STATEFUL_SETS), ...await tryRead(CRON_JOBS)]
    .filter(({ workload }) => !running.has(workload)).flatMap(({ template }) => template ?? []);
  const names = deployments.filter((each) => each.isWithoutSurge).map(({ workload }) => workload);
  return { nodes, pods, templates, withoutSurge: new Set(names) };
}

function startReading(
  { kubernetes, clock }: PlacementPorts,
  target: KubernetesTarget,
  signal: AbortSignal,
): Reading {
  let reuseMs = 0;
  const reading: Reading = {
    result: readPlacementWithStrategies(listerOf(kubernetes, target, { signal })).then(
      (placement) => {
        reuseMs = Math.min(placement.pods.length * REUSE_MS_PER_POD, MAX_REUSE_MS);
        return placement;
      },
      (error) => {
        if (signal.aborted) return undefined;
        if (codeOf(error) === undefined) throw error;
        return formatError(error);
      },
    ).finally(() => reading.ended = { atMs: clock.nowMs(), reuseMs }),
  };
  return reading;
}

function untilAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => resolve(undefined);
    signal.addEventListener("abort", giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", giveUp));
  });
}
