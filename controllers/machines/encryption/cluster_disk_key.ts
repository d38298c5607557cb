// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Names the key that seals a cluster's disks, and deletes it after the cluster's last machine has
 * left: a machine must unlock its disks to boot, and it must boot to be reset.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterDiskKey } from "../../../resources/encryption/kms.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MACHINES_LEFT, planRelease } from "../../shared/release.ts";

const INPUTS = {
  uuid: one(ClusterUUID),
  current: one(ClusterDiskKey),
  machinesLeft: MACHINES_LEFT,
};

/** The external dependency of this controller. */
export interface DiskKeyPort {
  /** Stops the server from deriving the key. Idempotent. */
  readonly deleteDiskKey: (keyId: string, cluster: string) => Promise<void>;
}

export function clusterDiskKeyController({ deleteDiskKey }: DiskKeyPort): Controller {
  return defineController({
    name: "encryption.ClusterDiskKeyController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterDiskKey,
    plansTeardown: true,
    plan: planClusterDiskKey,
    act: ({ metadata }, { keyId }) => deleteDiskKey(keyId, metadata.id),
  });
}

/** Keeps the key ID, or deletes the key of a deleted cluster. */
export function planClusterDiskKey(
  cluster: Resource<typeof Cluster>,
  { uuid, current, machinesLeft }: FactsOf<typeof INPUTS>,
): Plan<typeof ClusterDiskKey, { readonly keyId: string }> {
  const release = planRelease(cluster, machinesLeft);
  if (current === undefined) {
    if (release !== undefined || cluster.spec.features?.diskEncryption !== true) {
      return { kind: "destroy", reason: "the cluster does not encrypt its disks" };
    }
    return uuid === undefined
      ? wait(ClusterReason.WaitingForDependency("the cluster's UUID"))
      : { kind: "write", spec: { keyId: uuid.spec.uuid } };
  }
  if (release === undefined) return { kind: "write", spec: current.spec };
  // The machines of a detached cluster keep running with their disks.
  const isDetached = isDetaching(cluster.metadata);
  if (release.kind === "wait" || isDetached || current.spec.deleted) return release;
  const { keyId } = current.spec;
  return { kind: "write", spec: { keyId, deleted: true }, action: { keyId }, retryAfterMs: 0 };
}
