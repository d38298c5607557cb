// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The API client of `fleet_bench.ts`: creates clusters and watches for the fleet to reach a state.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { createResource, type ServerProcess, TALOS_VERSION } from "../support/server_process.ts";

/** A resource type, and the condition that its resources must meet. */
export interface Goal {
  readonly type: ResourceType;
  readonly holds: (resource: RawResource) => boolean;
}

/** The exit code after SIGKILL, with which benchmarks stop their servers. */
const KILLED = 137;

/**
 * Prints the log of a server that exits unexpectedly; watches would only wait for it to restart.
 */
export function logUnexpectedExit({ ended, logLines }: ServerProcess): void {
  void ended.then((code) => {
    if (code === KILLED) return;
    console.error(`The server ended with code ${code}:\n${logLines.slice(-20).join("\n")}`);
  });
}

/** Watches until `count` resources meet the goal, reading at most 1,000 events per second. */
export async function untilAll(
  state: State,
  { type, holds }: Goal,
  count: number,
  signal: AbortSignal,
): Promise<void> {
  const done = new Set<string>();
  let readUntilMs = 0;
  for await (const events of await state.watchKind(type, { bootstrapContents: true, signal })) {
    for (const { type: change, resource, error, bookmark } of events) {
      if (change === "errored") throw new Error(`The watch of ${type.type} was cut off: ${error}`);
      const exists = change === "created" || change === "updated";
      if (exists && holds(resource)) done.add(resource.metadata.id);
      else done.delete(resource.metadata.id);
      if (bookmark !== undefined) readUntilMs = Math.max(readUntilMs, performance.now()) + 1;
    }
    if (done.size === count) return;
    const aheadMs = readUntilMs - performance.now();
    if (aheadMs > 50) await systemClock.sleep(aheadMs, signal);
  }
  throw new Error(`Only ${done.size} of ${count} ${type.type} reached the expected state in time`);
}

/** Waits until no resource of a type lacks a label. */
export async function untilAllHave(
  state: State,
  type: ResourceType,
  label: string,
  signal: AbortSignal,
): Promise<void> {
  const terms = [{ key: label, op: "exists", values: [], invert: true }] as const;
  while ((await state.list(type, { labelQueries: [{ terms }] })).length > 0) {
    await systemClock.sleep(100, signal);
    signal.throwIfAborted();
  }
}

/** Waits until the statuses of machines show a host name. */
export async function untilNamed(
  state: State,
  ids: readonly string[],
  hostname: string,
  signal: AbortSignal,
): Promise<void> {
  for (const id of ids) {
    const ref = refOf(MachineStatus, id);
    while ((await state.get(ref)).decode(MachineStatus.schema).network?.hostname !== hostname) {
      await systemClock.sleep(100, signal);
      signal.throwIfAborted();
    }
  }
}

/** Counts the writes to readable cached resources since the start, within the watch history. */
export async function countCopyWrites(state: State): Promise<number> {
  const signal = AbortSignal.timeout(1_000);
  let count = 0;
  await Promise.all(
    CACHED_TYPES.filter(({ access }) => access === "readOnly").map(async (type) => {
      for await (const events of await state.watchKind(type, { tailEvents: 4096, signal })) {
        count += events.length;
      }
    }),
  );
  return count;
}

/** Makes a cluster of machines: three control planes where there are as many, and workers. */
export async function createCluster(
  state: State,
  name: string,
  machines: readonly string[],
): Promise<void> {
  await createResource(state, Cluster, name, {
    talosVersion: TALOS_VERSION,
    kubernetesVersion: "1.34.1",
  });
  const planes = machines.length < 3 ? 1 : 3;
  const sets = [
    [`${name}-control-planes`, LABEL_CONTROL_PLANE_ROLE, machines.slice(0, planes)],
    [`${name}-workers`, LABEL_WORKER_ROLE, machines.slice(planes)],
  ] as const;
  for (const [set, role, members] of sets) {
    if (members.length === 0) continue;
    const labels = { [LABEL_CLUSTER]: name, [role]: "" };
    await createResource(state, MachineSet, set, {}, labels);
    for (const id of members) {
      await createResource(state, MachineSetNode, id, {}, { ...labels, [LABEL_MACHINE_SET]: set });
    }
  }
}

const IS_DOWN: readonly Goal[] = [
  { type: Machine, holds: (raw) => !raw.decode(Machine.schema).connected },
  { type: ClusterMachineStatus, holds: (raw) => !raw.decode(ClusterMachineStatus.schema).ready },
];

/** Why machines are reported as down until the signal, by their IDs, from the server's start or now. */
export async function findDown(
  state: State,
  since: "start" | "now",
  signal: AbortSignal,
): Promise<Map<string, string>> {
  const reasons = new Map<string, string>();
  const options = { ...since === "start" && { tailEvents: 4096 }, signal };
  await Promise.all(IS_DOWN.map(async ({ type, holds }) => {
    for await (const events of await state.watchKind(type, options)) {
      for (const { type: change, resource, error } of events) {
        if (change === "errored") {
          throw new Error(`The watch of ${type.type} was cut off: ${error}`);
        }
        if (change !== "updated" || !holds(resource)) continue;
        const { id, annotations } = resource.metadata;
        reasons.getOrInsert(id, annotations[ANNOTATION_NOT_READY_REASON] ?? "disconnected");
      }
    }
  }));
  return reasons;
}
