// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * After the state is restored from a backup, compares it with the real clusters before controllers
 * act on it.
 *
 * Every cluster is paused, and every pending erasure is canceled. Each machine is then asked where
 * it runs, and each member is compared with the state. The pause ends automatically only if nothing
 * differs, and no operation was unfinished.
 *
 * @module
 */

import { findUnfinished } from "./unfinished.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { StagedUpgradeCommandSpec_Verb as Verb } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../resources/backup/restore_check.ts";
import { isDetaching } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { hasEnded, StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import {
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { editCheck, pauseForCheck, recordDifferences } from "./check_store.ts";
import { continueClusterCheck } from "./cluster_checks.ts";
import { findErasures, withdrawPermissions } from "./erasures.ts";
import { createMachineCheck, needsCheck } from "./machine_checks.ts";
import type { RestoreCheckOptions } from "./read_back.ts";
import { InfraMachineConfig } from "../../resources/provider/infra_machine.ts";
import { beginMachineChecks, checkNewMachines } from "./new_machines.ts";

/** The key of a machine starts with this. A key without a slash is a cluster's name. */
const MACHINE_KEY = "machine/";
const NEW_MACHINES_KEY = "machines/new";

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

const WAS_EMPTY =
  "the cluster had no machines at the time of the backup, and a resume lets it take " +
  "new ones from its class: first connect and take back any machine that has joined it since";

function takesFromClass(state: StateCore, cluster: string): boolean {
  return listResources(state, MachineSet, { [LABEL_CLUSTER]: cluster }).some(allocationOf);
}

/** Whether a cluster is still paused by a restore under an older release, which canceled no erasure. */
export function hasOlderRestoreCheck(state: StateCore): boolean {
  return listResources(state, RestoreCheck).some(({ spec }) =>
    spec.cluster === "" && !spec.isResumed
  );
}

/** Starts the checks of all machines and clusters. Runs before the controllers start. */
export async function beginRestoreChecks(state: StateCore, nowMs: number): Promise<void> {
  await pauseStagedUpgrades(state);
  await beginMachineChecks(state, nowMs);
  for (const { metadata } of listResources(state, Cluster)) {
    const { id, phase } = metadata;
    const machines = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: id });
    const isDetached = phase !== "running" && isDetaching(metadata);
    const mayBeCreatedTwice = phase === "running" && machines.length === 0 &&
      takesFromClass(state, id);
    if (isDetached || (machines.length === 0 && !mayBeCreatedTwice)) continue;
    await pauseForCheck(state, id, machines.map(({ metadata }) => metadata.id), nowMs);
    // The backup may have been taken during the check after an earlier restore.
    await editCheck(state, id, ({ etcdMembers, nodes }) => {
      for (const names of [etcdMembers, nodes]) if (names) names.isListed = false;
    });
    await recordDifferences(state, id, findErasures(state, metadata));
    if (phase === "running") await recordDifferences(state, id, findUnfinished(state, id));
    if (mayBeCreatedTwice) await recordDifferences(state, id, [{ text: WAS_EMPTY }]);
  }
  await withdrawPermissions(state);
}

/** Continues each stored check until it ends. */
export function restoreCheckReconciler(options: RestoreCheckOptions): Reconciler {
  const { state } = options;
  const checkMachine = createMachineCheck(options);
  const keysOfMachine = ({ id }: Metadata) => needsCheck(state, id) ? [MACHINE_KEY + id] : [];
  return {
    name: "restore.Checks",
    // A cluster with unreachable machines must not keep the others paused.
    concurrency: Infinity,
    watches: [
      [RestoreCheck, ({ id }) => [id]],
      [MachineRestoreCheck, keysOfMachine],
      [Machine, keysOfMachine],
      [Link, (link) => [NEW_MACHINES_KEY, ...keysOfMachine(link)]],
      [InfraMachineConfig, keysOfMachine],
      [MachineSetNode, keysOfMachine],
      [ClusterMaintenance, ({ id }) => peekResource(state, RestoreCheck, id) ? [id] : []],
    ],
    reconcile: (key, signal) =>
      key === NEW_MACHINES_KEY
        ? checkNewMachines(state, options.clock.nowMs())
        : key.startsWith(MACHINE_KEY)
        ? checkMachine(key.slice(MACHINE_KEY.length), signal)
        : continueClusterCheck(key, options, signal),
  };
}
