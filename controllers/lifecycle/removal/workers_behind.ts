// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets workers drop a leaving control plane from their host entries before it leaves etcd. Its API
 * server then accepts connections and never answers, and the wiped machine may join another cluster.
 *
 * The wait protects no data, and the removal may be the repair that the workers need. So it leaves
 * out the workers that cannot be changed now, and ends when the rollout makes no progress.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { lookup, type ReaderOf, readInputs } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { routeInText } from "../../../talos/config/generate/worker_endpoint.ts";
import { HOLD_TYPES, HOLDS } from "../../shared/holds.ts";

/** A leaving control plane waits this long for the next worker to drop its address. @limit Rollouts */
const STALLED_MS = 120_000;

/** A leaving control plane waits at most this long for all workers to drop its address. @limit Rollouts */
const MAX_WAIT_MS = 900_000;

/** The types that {@linkcode findWorkersBehind} reads. */
export const WORKER_SOURCES = lookup(
  ClusterEndpoint,
  ClusterMachineConfigStatus,
  ClusterMachineStatus,
  ...HOLD_TYPES,
  MachineSetNode,
);

/** The workers that still have the address of a leaving control plane, and can be changed. */
export interface WorkersBehind {
  readonly machines: readonly string[];
  /** When a worker last dropped the address; 0 if none has. */
  readonly progressMs: number;
}

/** Reads the workers of a leaving control plane; `undefined` if it need not wait for any. */
export async function findWorkersBehind(
  { id: leaving, labels }: Pick<Metadata, "id" | "labels">,
  reader: ReaderOf<{ workers: typeof WORKER_SOURCES }>,
  nowMs: number,
): Promise<WorkersBehind | undefined> {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const listed = (await reader.find(ClusterEndpoint, cluster))?.spec.ownAddresses?.byMachine ?? {};
  const others = Object.entries(listed).flatMap(([id, address]) => id === leaving ? [] : address);
  if (others.length === 0) return undefined;
  const { holds } = await readInputs(
    { holds: HOLDS },
    { metadata: { id: leaving, labels } },
    reader,
  );
  const ofCluster = { labels: { [LABEL_CLUSTER]: cluster } };
  const machines: string[] = [];
  let progressMs = 0;
  for (
    const { metadata: { id }, spec } of await reader.list(ClusterMachineConfigStatus, ofCluster)
  ) {
    const route = routeInText(spec.redactedCurrentMachineConfig);
    if (route === undefined) continue;
    if (route.addresses.every((address) => others.includes(address))) {
      const time = spec.addressUpdate?.time;
      progressMs = Math.max(progressMs, time ? instantMs(time) : 0);
      continue;
    }
    const status = await reader.find(ClusterMachineStatus, id);
    const node = (await reader.find(MachineSetNode, id))?.metadata;
    const canChange = status !== undefined && LABEL_CONNECTED in status.metadata.labels &&
      staysInCluster(status) && spec.drift === undefined &&
      findHold(holds, "continue", { nowMs, machine: id, node }) === undefined;
    if (canChange) machines.push(id);
  }
  return machines.length === 0 ? undefined : { machines, progressMs };
}

/** The facts of a removal that decide its wait. */
interface WaitFacts {
  readonly workersBehind?: WorkersBehind | undefined;
  readonly isForced: boolean;
  readonly check: { readonly refusal?: Reason | undefined };
  readonly nowMs: number;
}

/** Why a control plane that has waited for this long stays in etcd. A guard's refusal comes first. */
export function findWorkerWait(
  { workersBehind, isForced, check, nowMs }: WaitFacts,
  elapsedMs: number,
): Reason | undefined {
  if (workersBehind === undefined || isForced || check.refusal !== undefined) return undefined;
  const stalledMs = Math.min(elapsedMs, nowMs - workersBehind.progressMs);
  if (elapsedMs >= MAX_WAIT_MS || stalledMs >= STALLED_MS) return undefined;
  const names = listedNames(workersBehind.machines, 3);
  return RemovalReason.RemovingMachine(`its address is being removed from the workers: ${names}`);
}
