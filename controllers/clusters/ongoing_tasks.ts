// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the running deletions, upgrades and CA rotations of each cluster, failed upgrades included.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, many, one } from "../../lib/cosi/inputs.ts";
import type { PlanMany } from "../../lib/cosi/plan.ts";
import {
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  MachineUpgradeStatusSpec_Phase as MachinePhase,
  type OngoingTaskSpec,
  SecretRotationSpec_Phase as RotationPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterDestroyStatus, OngoingTask } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgradeStatus } from "../../resources/machine/machine_upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../resources/rotation/rotation.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";

const INPUTS = {
  removal: one(ClusterDestroyStatus),
  talos: one(TalosUpgradeStatus),
  kubernetes: one(KubernetesUpgradeStatus),
  rotation: one(ClusterSecretsRotationStatus),
  machines: many(MachineUpgradeStatus, LABEL_CLUSTER),
};

export function ongoingTasksController(): Controller {
  return defineController({
    name: "cluster.OngoingTasksController",
    primary: Cluster,
    inputs: INPUTS,
    outputs: OngoingTask,
    primaryLabel: LABEL_CLUSTER,
    plansTeardown: true,
    keepsPrimary: false,
    plan: ({ metadata: { id } }, facts): PlanMany<typeof OngoingTask> => ({
      kind: "write",
      outputs: new Map(tasksOf(id, facts)),
    }),
  });
}

function* tasksOf(
  cluster: string,
  { removal, talos, kubernetes, rotation, machines }: FactsOf<typeof INPUTS>,
) {
  if (removal !== undefined) {
    yield task(cluster, "destroy", "Removing cluster", { case: "destroy", value: removal.spec });
    return;
  }
  if (talos !== undefined && ![TalosPhase.Unknown, TalosPhase.Done].includes(talos.spec.phase)) {
    yield task(cluster, "talos-upgrade", "Upgrading Talos of", {
      case: "talosUpgrade",
      value: talos.spec,
    });
  }
  if (
    kubernetes !== undefined &&
    ![KubernetesPhase.Unknown, KubernetesPhase.Done].includes(kubernetes.spec.phase)
  ) {
    yield task(cluster, "kubernetes-upgrade", "Upgrading Kubernetes of", {
      case: "kubernetesUpgrade",
      value: kubernetes.spec,
    });
  }
  if (rotation !== undefined && rotation.spec.phase !== RotationPhase.OK) {
    yield task(cluster, "rotation", "Rotating secrets of", {
      case: "secretsRotation",
      value: rotation.spec,
    });
  }
  for (const { metadata, spec } of machines) {
    if (spec.phase !== MachinePhase.Upgrading) continue;
    yield task(metadata.id, "machine-upgrade", "Upgrading machine", {
      case: "machineUpgrade",
      value: spec,
    });
  }
}

function task(
  resourceId: string,
  kind: string,
  words: string,
  details: OngoingTaskSpec["details"],
) {
  return [`${resourceId}-${kind}`, {
    spec: { title: `${words} ${resourceId}`, resourceId, details },
  }] as const;
}
