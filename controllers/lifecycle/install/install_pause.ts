// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Holds the installation of a cluster's new machines during the global pause. A control plane that
 * its cluster needs to get etcd back is exempt, so that a restore stays possible: one that was added
 * after the others had gone silent, or that has waited for them for a while.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { LOST_MS } from "../../safety/timers.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  group,
  type Labelled,
  lookup,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { HOLDS } from "../../shared/holds.ts";
import { isEtcdMember } from "../../safety/etcd/etcd_health.ts";

const INPUTS = {
  holds: HOLDS,
  set: parent(MachineSet, LABEL_MACHINE_SET),
  bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER),
  members: lookup(ClusterMachine, ClusterMachineStatus),
};

/** Lets a controller call {@linkcode findInstallPause}. It causes no reconcile. */
export const INSTALL_PAUSE_SOURCES = unread(quiet(group(INPUTS)));

/** The delay after which a held machine looks for the end of the pause. */
export const INSTALL_PAUSE_POLL_MS = 5_000;

/** The pause that holds a member in maintenance mode; absent if it may be installed. */
export async function findInstallPause(
  member: Labelled,
  reader: ReaderOf<{ sources: typeof INSTALL_PAUSE_SOURCES }>,
  nowMs: number,
): Promise<Reason | undefined> {
  const { id, labels } = member.metadata;
  const { holds, set, bootstrap } = await readInputs(INPUTS, member, reader);
  const pause = findHold(holds, "install", { nowMs })?.blocker;
  if (pause === undefined || !(LABEL_CONTROL_PLANE_ROLE in labels)) return pause;
  if (!bootstrap?.spec.bootstrapped) return set?.spec.bootstrapSpec ? undefined : pause;
  const controlPlanes = await reader.list(ClusterMachineStatus, {
    labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "", [LABEL_CONTROL_PLANE_ROLE]: "" },
  });
  const addedMs = instantMs((await reader.find(ClusterMachine, id))?.metadata.created) || nowMs;
  const isLost = ({ metadata, spec }: Resource<typeof ClusterMachineStatus>): boolean =>
    !(LABEL_CONNECTED in metadata.labels) &&
    (instantMs(spec.silentSince) || nowMs) <= Math.max(addedMs, nowMs - LOST_MS);
  const canRestoreWithout = controlPlanes.some((other) =>
    other.metadata.id !== id && isEtcdMember(other) && !isLost(other)
  );
  return canRestoreWithout ? pause : undefined;
}
