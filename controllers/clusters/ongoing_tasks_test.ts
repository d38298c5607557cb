// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { startHarness } from "../../lib/cosi/testing.ts";
import {
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  MachineUpgradeStatusSpec_Phase as MachinePhase,
  SecretRotationSpec_Phase as RotationPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { OngoingTask } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgradeStatus } from "../../resources/machine/machine_upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../resources/rotation/rotation.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { clusterDestroyStatusController } from "./destroy_statuses.ts";
import { ongoingTasksController } from "./ongoing_tasks.ts";

Deno.test("ongoingTasksController() lists operations while they are in progress", async () => {
  await using harness = startHarness(ongoingTasksController(), clusterDestroyStatusController());
  const tasks = async () => {
    await harness.settled();
    return (await harness.list(OngoingTask)).map(({ spec }) =>
      `${spec.resourceId} ${spec.details.case}`
    );
  };
  await harness.create(Cluster, "c", {});
  await harness.create(TalosUpgradeStatus, "c", { phase: TalosPhase.Reverting });
  await harness.create(KubernetesUpgradeStatus, "c", { phase: KubernetesPhase.Failed });
  await harness.create(ClusterSecretsRotationStatus, "c", { phase: RotationPhase.ROTATE });
  await harness.create(MachineUpgradeStatus, "m", { phase: MachinePhase.Upgrading }, {
    labels: { [LABEL_CLUSTER]: "c" },
  });
  deepStrictEqual(await tasks(), [
    "c kubernetesUpgrade",
    "c secretsRotation",
    "c talosUpgrade",
    "m machineUpgrade",
  ]);
  await harness.update(TalosUpgradeStatus, "c", { phase: TalosPhase.Done });
  await harness.update(KubernetesUpgradeStatus, "c", { phase: KubernetesPhase.Done });
  await harness.update(ClusterSecretsRotationStatus, "c", { phase: RotationPhase.OK });
  deepStrictEqual(await tasks(), ["m machineUpgrade"]);
  await harness.teardown(Cluster, "c");
  deepStrictEqual(await tasks(), ["c destroy"]);
  await harness.destroy(Cluster, "c");
  deepStrictEqual(await tasks(), []);
});
