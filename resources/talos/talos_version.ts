// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos versions, and the progress of an upgrade. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  ClusterMachineTalosVersionSpecSchema,
  TalosUpgradeStatusSpec_Phase as Phase,
  TalosUpgradeStatusSpecSchema,
  TalosVersionSpecSchema,
  UpgradeRolloutSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY, OF_CLUSTER, OF_MACHINE } from "../permissions.ts";
import type { Cluster } from "../cluster/cluster.ts";

/** An offered Talos version and the Kubernetes versions that it supports; the ID is the version. */
export const OfferedTalosVersion = defineResource({
  type: "TalosVersions.omni.sidero.dev",
  namespace: "default",
  schema: TalosVersionSpecSchema,
  writer: "server/seed/versions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Kubernetes Versions", jsonPath: "{.compatiblekubernetesversions}" }],
  },
});

/** The desired Talos version and schematic of a machine; the ID is the machine's UUID. */
export const ClusterMachineTalosVersion = defineResource({
  type: "ClusterMachineTalosVersions.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineTalosVersionSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** The progress of a cluster's Talos upgrade; the ID is the cluster's name. */
export const TalosUpgradeStatus = defineResource({
  type: "TalosUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: TalosUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** Whether a Talos upgrade is pending or running, even if the status does not show it yet. */
export function isTalosUpgrading(
  cluster: Resource<typeof Cluster>,
  status: Resource<typeof TalosUpgradeStatus> | undefined,
): boolean {
  if (status === undefined) return false;
  return status.spec.phase !== Phase.Done ||
    status.spec.lastUpgradeVersion !== cluster.spec.talosVersion;
}

/** Whether `version` rolls back an unfinished upgrade to the cluster's previous version. */
export function isReverting(
  version: string,
  status: Resource<typeof TalosUpgradeStatus> | undefined,
): boolean {
  return status?.spec.lastUpgradeVersion === version && status.spec.currentUpgradeVersion !== "";
}

/** How many machines of a cluster may be upgraded at once, by set; the ID is the cluster's name. */
export const UpgradeRollout = defineResource({
  type: "UpgradeRollouts.omni.sidero.dev",
  namespace: "ephemeral",
  schema: UpgradeRolloutSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  ephemeral: true,
});
