// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the operations that are in progress in a cluster. @module */

import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery_status.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_bootstrap_status.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_status.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { OngoingTask } from "../../../resources/cluster/ongoing_task.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/kubernetes_rollout.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/kubernetes_upgrade_status.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/cluster_secrets_rotation_status.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_upgrade_status.ts";
import { restoreOperation, rotationOperation } from "./control_plane.ts";
import type { ProgressFacts } from "./facts.ts";
import { joinOperation, leaveOperation } from "./membership.ts";
import type { Operation } from "./operation.ts";
import { kubernetesOperation, talosOperation } from "./upgrades.ts";

/** The resource types that {@linkcode listOperations} reads. */
export const PROGRESS_TYPES = {
  named: [
    ClusterStatus,
    ClusterBootstrapStatus,
    EtcdRecoveryStatus,
    ClusterSecretsRotationStatus,
    TalosUpgradeStatus,
    KubernetesUpgradeStatus,
    KubernetesRollout,
  ],
  labelled: [OngoingTask, MachineSetNode, ClusterMachineStatus, MachineUpgrade],
};

/** The cluster's operations. An operation that others wait for comes first. */
export function listOperations(facts: ProgressFacts): Operation[] {
  const sources = facts.cluster.metadata.phase === "tearingDown" ? [leaveOperation] : [
    restoreOperation,
    joinOperation,
    leaveOperation,
    rotationOperation,
    talosOperation,
    kubernetesOperation,
  ];
  return sources.flatMap((operationOf) => operationOf(facts) ?? []);
}
