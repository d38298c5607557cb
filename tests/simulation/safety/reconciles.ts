// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the reconciles that one operation on a whole set costs for each worker, on a virtual clock
 * and without faults. The workers take turns, which is the order with the most steps.
 *
 * @module
 */

import { noMetrics } from "../../../lib/cosi/engine/metrics.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { createCluster, KUBERNETES } from "./cluster.ts";
import type { Machine } from "../world/machine.ts";
import { Site } from "./site.ts";
import type { User } from "./user.ts";
import { CLUSTER, JOB, labelsOf, type World } from "../world/world.ts";
import { type Profile, SET_SIZE } from "../world/profile.ts";
import { FIRST_VERSION } from "../world/versions.ts";

interface Operation {
  start(site: Site, workers: readonly Machine[]): Promise<unknown>;
  isDone(user: User, worker: Machine): boolean;
}

/** The operations by name. */
export const OPERATIONS = {
  patch: {
    start: ({ user }) => user.patches.change("label"),
    isDone: (user, worker) => user.patches.areAppliedTo(worker),
  },
  upgrade: {
    start: ({ user }) => user.upgrade("talos", "1.12.12"),
    isDone: (user, { version }) => version === user.version,
  },
  reboot: {
    start: ({ user }, workers) =>
      Array.fromAsync(workers, (each) => user.request(each, DisruptionPurpose.REBOOT, false)),
    isDone: (user, worker) => user.requestOf(worker) === undefined,
  },
  removal: {
    start: ({ membership }, workers) => Array.fromAsync(workers, (each) => membership.wipe(each)),
    isDone: (user, worker) => user.nodeOf(worker) === undefined,
  },
} satisfies Record<string, Operation>;

const SEED = 8;
const PROFILE: Partial<Profile> = {
  controlPlanes: SET_SIZE,
  hasClass: false,
  hasWaves: false,
  lastOperation: "none",
};
/** No worker takes longer. */
const WORKER_MS = 10 * 60_000;

/**
 * The reconciles for each worker, by controller and cause. They are counted from the first worker's end, for up
 * to `turns` further ones: the others still wait then, which is when a rollout costs the most.
 */
export async function countReconciles(
  { start, isDone }: Operation,
  size: number,
  turns = 3,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const countCause = (controller: string, cause: string): void => {
    const key = `${controller} ${cause}`;
    counts.set(key, (counts.get(key) ?? 0) + 1);
  };
  await using site = new Site(SEED, { ...PROFILE, workers: size }, { ...noMetrics, countCause });
  const { world, user } = site;
  await createCluster(site);
  await simplify(world);
  const workers = world.machines.slice(SET_SIZE);
  const runUntil = async (isReached: () => boolean): Promise<void> => {
    for (const endMs = world.nowMs + (SET_SIZE + turns) * WORKER_MS; !isReached();) {
      if (world.nowMs > endMs) {
        throw new Error(`No progress: ${JSON.stringify(site.server?.waits)}`);
      }
      await site.step();
    }
  };
  const countDone = (): number => workers.filter((worker) => isDone(user, worker)).length;
  const settledMs = world.nowMs + 60_000;
  await runUntil(() => world.nowMs > settledMs);
  await start(site, workers);
  await runUntil(() => countDone() > 0);
  const first = countDone();
  counts.clear();
  await runUntil(() => countDone() >= Math.min(size, first + turns));
  return new Map([...counts].map(([name, count]) => [name, count / (countDone() - first)]));
}

/** The sum over all controllers and causes. */
export function totalOf(counts: ReadonlyMap<string, number>): number {
  return counts.values().reduce((sum, count) => sum + count, 0);
}

/** Replaces what a seed draws: a health check, no volumes, no windows, and limits of one. */
async function simplify(world: World): Promise<void> {
  world.volumes = [];
  const inCluster = { [LABEL_CLUSTER]: CLUSTER };
  await putResource(world.state, KubernetesHealthCheck, {
    id: CLUSTER,
    labels: inCluster,
    spec: { job: JOB },
  });
  await putResource(world.state, ClusterMaintenance, { id: CLUSTER, spec: {} });
  await putResource(world.state, Cluster, {
    id: CLUSTER,
    spec: { talosVersion: FIRST_VERSION, kubernetesVersion: KUBERNETES },
    annotations: { [SETTINGS.maxUnavailable.key]: "1" },
  });
  const { [LABEL_MACHINE_SET]: id = "", ...labels } = labelsOf(false);
  await putResource(world.state, MachineSet, { id, labels, spec: { updateStrategy: 1 } });
}
