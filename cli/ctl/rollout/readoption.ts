// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `--wait` of `cluster readopt`. It reads the confirmed work from the state, so a repeated command
 * waits too. The cluster's rollouts are left out, because a restore pauses them.
 *
 * @module
 */

import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { isUnlisted, MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { waitFor } from "../wait.ts";

/** Without machines, all machines of the clusters are selected. */
interface Selection {
  readonly clusters: ReadonlySet<string>;
  readonly machines: ReadonlySet<string>;
}

/** The members of a cluster, and the machines that have answered with its credentials. */
async function listMachines(state: State, cluster: string): Promise<Set<string>> {
  const checks = await findResources(state, MachineRestoreCheck);
  const nodes = await findResources(state, MachineSetNode);
  return new Set([
    ...checks.filter(({ spec }) => spec.cluster === cluster),
    ...nodes.filter(({ metadata }) => metadata.labels[LABEL_CLUSTER] === cluster),
  ].map(({ metadata }) => metadata.id));
}

/** Whether a machine is being taken back or installed. One that awaits a confirmation is not. */
async function isInProgress(state: State, cluster: string, id: string): Promise<boolean> {
  const check = (await findResource(state, MachineRestoreCheck, id))?.spec;
  const node = (await findResource(state, MachineSetNode, id))?.metadata;
  if (check !== undefined) {
    // The server deletes the check once it has compared the machine as a member.
    const isBeingCompared = check.cluster === cluster && !isUnlisted(check, node);
    return check.readoptInto !== "" || isBeingCompared;
  }
  if (node?.phase !== "running") return false;
  const member = await findResource(state, ClusterMachineStatus, id);
  const hasJoined = member?.spec.ready ||
    ANNOTATION_WAS_READY in (member?.metadata.annotations ?? {});
  return !hasJoined;
}

/** Waits until no selected machine is being taken back or installed. */
export async function untilReadopted(
  state: State,
  { clusters, machines }: Selection,
  untilMs: number,
): Promise<void> {
  for (const cluster of clusters) {
    for (const id of machines.size > 0 ? machines : await listMachines(state, cluster)) {
      await waitFor(state, {
        untilMs,
        timeout: `Machine "${id}" is not taken back or installed after the timeout. ` +
          `The server continues; see "${sh`batuta ctl cluster status ${cluster}`}"`,
        // Separate watches may disagree for a moment, so direct reads confirm the end.
        isReached: async (watched) =>
          !await isInProgress(watched, cluster, id) && !await isInProgress(state, cluster, id),
      });
    }
  }
}
