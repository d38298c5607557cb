// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * After the state is restored from a backup, compares it with the real clusters before controllers
 * act on it.
 *
 * Every cluster is paused first. A pause blocks rollouts, upgrades, repairs, manifests, and the
 * audits of etcd members and Kubernetes nodes. The pause ends automatically only if no machine
 * differs.
 *
 * @module
 */

import { clone } from "@bufbuild/protobuf";
import type { Clock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import type { RestoreCheckSpec } from "../../proto/gen/batuta/durability_pb.ts";
import type { MaintenancePause } from "../../proto/gen/batuta/maintenance_pb.ts";
import { StagedUpgradeCommandSpec_Verb as Verb } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import {
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { hasEnded, StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { findDifferences } from "./differences.ts";
import { readBack, type ReadBackPorts } from "./read_back.ts";
import { findOtherCordons } from "./cordons.ts";
import type { Difference } from "./newer_versions.ts";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { isRemovalCancelable } from "../../resources/cluster/node_removal.ts";
import { surplusOf } from "../../resources/cluster/set_allocation.ts";

/** The dependencies of the restore checks. */
export interface RestoreCheckOptions extends ReadBackPorts {
  readonly kubernetes: Pick<KubernetesApi, "listNodes">;
  readonly state: StateCore;
  readonly clock: Clock;
  readonly log: Logger;
}

const ROUND_MS = 2_000;
const READS_AT_ONCE = 8;

type Pause = Pick<MaintenancePause, "reason" | "isAutomatic">;

function ownPause(cluster: string, hasDifferences: boolean): Pause {
  const finding = hasDifferences ? "machines differ from it" : "its machines are being read";
  const command = sh`batuta ctl get restorechecks ${cluster} -o yaml`;
  const reason = `the server state was restored from a backup and ${finding}; see "${command}"`;
  return { reason, isAutomatic: true };
}

/** The user may have aborted a staged upgrade after the backup, so only the user can resume it. */
async function pauseStagedUpgrades(state: StateCore): Promise<void> {
  const actor = "a restore of the server's state from a backup";
  for (const { metadata: { id } } of listResources(state, StagedUpgradeConfig)) {
    const status = peekResource(state, StagedUpgrade, id)?.spec;
    if (status && hasEnded(status)) continue;
    const spec = { id: crypto.randomUUID(), verb: Verb.PAUSE, actor };
    await putResource(state, StagedUpgradeCommand, { id, spec });
  }
}

/** The user may have canceled a removal or replacement after the backup, which leaves no trace. */
function describeRemovals(state: StateCore, cluster: string): string[] {
  return listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata }) =>
      isRemovalCancelable(metadata) ||
      metadata.phase === "running" && ANNOTATION_REPLACE in metadata.annotations
    )
    .map(({ metadata: { id, phase } }) =>
      `machine ${id} was being ${
        phase === "running" ? "replaced" : "removed"
      } at the time of the backup, and resuming the cluster wipes ` +
      `it: "${sh`batuta ctl machine wipe ${id} --cancel`}" keeps it`
    );
}

/** A backup lacks the machines of a scale-down if they were not chosen yet, or by an older release. */
function describeSurpluses(state: StateCore, cluster: string): string[] {
  return listResources(state, MachineSet, { [LABEL_CLUSTER]: cluster }).filter((set) => {
    const nodes = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.metadata.id });
    return surplusOf(set, nodes.map(({ metadata }) => metadata)) > 0;
  }).map(({ metadata: { id } }) =>
    `machine set ${id} was scaling down at the time of the backup, and resuming the cluster may ` +
    `wipe machines: see "${sh`batuta ctl explain cluster ${cluster}`}"`
  );
}

/**
 * Pauses the staged upgrades and every cluster that has machines, and starts the clusters' checks.
 * Runs before the controllers start.
 */
export async function beginRestoreChecks(state: StateCore, nowMs: number): Promise<void> {
  await pauseStagedUpgrades(state);
  for (const { metadata: { id, phase } } of listResources(state, Cluster)) {
    const machines = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: id });
    if (phase !== "running" || machines.length === 0) continue;
    const maintenance = peekResource(state, ClusterMaintenance, id)?.spec;
    const isPaused = findHold(maintenance, nowMs)?.kind === "pause";
    const earlier = isPaused ? maintenance?.pause : undefined;
    const ownsPause = earlier?.isAutomatic ?? true;
    const pending = machines.map(({ metadata }) => metadata.id);
    const differences = [...describeRemovals(state, id), ...describeSurpluses(state, id)];
    await putResource(state, RestoreCheck, { id, spec: { pending, ownsPause, differences } });
    // A user's pause keeps its reason, but loses its end time and its exceptions.
    const userPause = { reason: earlier?.reason ?? "", isAutomatic: false };
    await setPause(state, id, ownsPause ? ownPause(id, differences.length > 0) : userPause);
  }
}

/** Pauses the cluster, or resumes it if `pause` is absent. */
async function setPause(state: StateCore, id: string, pause: Pause | undefined): Promise<void> {
  const stored = peekResource(state, ClusterMaintenance, id);
  const { pause: _, $typeName: __, ...others } = stored?.spec ?? {};
  const spec = pause === undefined ? others : { ...others, pause };
  if (stored === undefined) await createResource(state, ClusterMaintenance, id, { spec });
  else await replaceResource(state, ClusterMaintenance, stored, { spec });
}

/** Continues each stored check until it ends. */
export function restoreCheckReconciler(options: RestoreCheckOptions): Reconciler {
  const { state } = options;
  return {
    name: "restore.Checks",
    // A cluster with unreachable machines must not keep the others paused.
    concurrency: Infinity,
    keys: () => state.snapshot(RestoreCheck).map(({ metadata }) => metadata.id),
    reconcile: async (id, signal) => {
      const check = peekResource(state, RestoreCheck, id);
      if (check === undefined) return;
      await continueCheck(check, options, signal);
      return ROUND_MS;
    },
  };
}

async function continueCheck(
  { metadata: { id }, spec: stored }: Resource<typeof RestoreCheck>,
  options: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<void> {
  const { state } = options;
  if (peekResource(state, Cluster, id)?.metadata.phase !== "running") {
    return await removeResource(state, RestoreCheck, id);
  }
  const spec = clone(RestoreCheck.schema, stored);
  const hold = findHold(peekResource(state, ClusterMaintenance, id)?.spec, options.clock.nowMs());
  if (hold?.kind !== "pause" && !spec.isResumed) {
    // The check lasts as long as a machine is unreachable, and so may outlive its pause.
    spec.isResumed = true;
    await putResource(state, RestoreCheck, { id, spec });
  }
  for (let at = 0; at < stored.pending.length && !signal.aborted; at += READS_AT_ONCE) {
    await checkMachines(id, stored.pending.slice(at, at + READS_AT_ONCE), spec, options, signal);
  }
  if (spec.pending.length < stored.pending.length) await checkCordons(id, spec, options, signal);
  const pause = peekResource(state, ClusterMaintenance, id)?.spec.pause;
  const ownsPause = spec.ownsPause && pause?.isAutomatic === true;
  const hasDifferences = spec.differences.length > 0;
  const wanted = ownPause(id, hasDifferences);
  if (ownsPause && pause.reason !== wanted.reason) await setPause(state, id, wanted);
  if (spec.pending.length > 0 || hasDifferences && pause !== undefined) return;
  if (ownsPause) await setPause(state, id, undefined);
  await removeResource(state, RestoreCheck, id);
}

/** Reads machines concurrently, and records their differences sequentially. */
async function checkMachines(
  id: string,
  machines: readonly string[],
  spec: RestoreCheckSpec,
  options: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<void> {
  const { state } = options;
  const reads = await Promise.allSettled(
    machines.map((machine) => readBack(state, options, machine, signal)),
  );
  signal.throwIfAborted();
  for (const [index, machine] of machines.entries()) {
    const read = reads[index];
    if (read?.status !== "fulfilled") {
      spec.errors[machine] = formatError(read?.reason);
      continue;
    }
    const differences = read.value ? findDifferences(state, id, read.value) : [];
    await recordDifferences(id, differences, spec, options);
    delete spec.errors[machine];
    spec.pending = spec.pending.filter((other) => other !== machine);
  }
  await putResource(state, RestoreCheck, { id, spec });
}

/** A cluster without its API is not kept paused: every reboot and wipe reads the cordon again. */
async function checkCordons(
  id: string,
  spec: RestoreCheckSpec,
  options: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<void> {
  const { state, kubernetes, log } = options;
  const target = await findKubernetesTarget(id, {
    find: (type, id) => Promise.resolve(peekResource(state, type, id)),
  });
  // After a resume, this server's own drains change the cordons.
  if (target === undefined || spec.isResumed) return;
  const nodes = await kubernetes.listNodes(target, { signal }).catch((error) => {
    signal.throwIfAborted();
    log.warn("cordons are not compared with the restored state", {
      id,
      reason: formatError(error),
    });
    return [];
  });
  await recordDifferences(id, findOtherCordons(state, id, nodes), spec, options);
}

async function recordDifferences(
  id: string,
  differences: readonly Difference[],
  spec: RestoreCheckSpec,
  { state, log }: RestoreCheckOptions,
): Promise<void> {
  for (const { text, record } of differences) {
    if (!spec.differences.includes(text)) {
      log.warn(
        "cluster differs from the restored state (the server's database, restored from a backup)",
        { id, reason: text },
      );
      spec.differences.push(text);
      // Save the message first: after `record` corrects the state, the difference is undetectable.
      await putResource(state, RestoreCheck, { id, spec });
    }
    await record?.();
  }
}
