// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the disks of released machines locked. Such a disk still has the cluster's secrets, and its
 * machine may be lost or stolen. No key is deleted, so a readmission ends the lock. A new membership
 * unlocks only the disks of its own cluster, whose secrets the machine gets anyway.
 *
 * @module
 */

import type { State } from "../../lib/cosi/state/state.ts";
import {
  findResource,
  findResources,
  peekResource,
  putResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { isDetaching } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../resources/cluster/machine_set.ts";
import { KMSRootKey, ReleasedDisk } from "../../resources/encryption/kms.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";

/**
 * Call it before a machine's NodeForceDestroyRequest is deleted. It locks nothing if the release has
 * only expired, or if the cluster is detached, whose machines are to keep running.
 */
export async function lockIfReleased(state: State, id: string): Promise<void> {
  if (await findResource(state, NodeForceDestroyRequest, id) === undefined) return;
  const node = (await findResource(state, MachineSetNode, id))?.metadata;
  if (node?.phase !== "tearingDown" || await findResource(state, ClusterMachine, id)) return;
  const cluster = node.labels[LABEL_CLUSTER] ?? "";
  if (isDetaching((await findResource(state, Cluster, cluster))?.metadata)) return;
  if ((await findResources(state, KMSRootKey)).length === 0) return;
  await putResource(state, ReleasedDisk, { id, spec: { cluster } });
}

/** The cluster from which a machine was released, while that locks the disks that this key has sealed. */
export function releasedFrom(state: StateView, id: string, keyId: string): string | undefined {
  const lock = peekResource(state, ReleasedDisk, id)?.spec;
  return lock?.laterKeyIds.includes(keyId) ? undefined : lock?.cluster;
}

/** Keeps a key usable that a machine has used as a member, also if it is detached later. */
export async function exemptKey(
  state: State & StateView,
  id: string,
  keyId: string,
): Promise<void> {
  const lock = peekResource(state, ReleasedDisk, id)?.spec;
  if (lock === undefined || lock.laterKeyIds.includes(keyId)) return;
  const spec = { ...lock, laterKeyIds: [...lock.laterKeyIds, keyId] };
  await putResource(state, ReleasedDisk, { id, spec });
}

/** Ends the lock of a machine that a user trusts again. */
export async function forgetRelease(state: State & StateView, id: string): Promise<void> {
  if (peekResource(state, ReleasedDisk, id)) await removeResource(state, ReleasedDisk, id);
}
