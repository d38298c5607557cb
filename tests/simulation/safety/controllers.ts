// SPDX-License-Identifier: AGPL-3.0-or-later

/** The controllers of the simulated server. All are real, except the one that needs an image factory. @module */

import { machineSetNodeController } from "../../../controllers/clusters/allocation/machine_set_node.ts";
import { clusterMachineController } from "../../../controllers/clusters/cluster_machine.ts";
import { clusterMachineIdentityController } from "../../../controllers/clusters/cluster_machine_identity.ts";
import { clusterMachineStatusController } from "../../../controllers/clusters/cluster_machine_status.ts";
import { clusterMachineConfigStatusController } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { etcdRosterController } from "../../../controllers/safety/etcd/etcd_roster.ts";
import { healthGateFailureController } from "../../../controllers/rollout/observer/health_gate_failure.ts";
import { clusterRepairStatusController } from "../../../controllers/lifecycle/repair/cluster_repair_status.ts";
import { machineSetSlotsController } from "../../../controllers/rollout/scheduler.ts";
import { healthCheckController } from "../../../controllers/lifecycle/upgrade/health_check.ts";
import { machineUpgradeController } from "../../../controllers/lifecycle/upgrade/machine_upgrade.ts";
import { talosUpgradeStatusController } from "../../../controllers/lifecycle/upgrade/talos_upgrade_status.ts";
import { upgradeRolloutController } from "../../../controllers/lifecycle/upgrade/upgrade_rollout.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { parent } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { createTeardownPort } from "../../../server/start/teardown_port.ts";
import { clusterMachineConfigPatchesController } from "../../../controllers/config/generate/cluster_machine_config_patches.ts";
import { machineInstallDiskStatusController } from "../../../controllers/config/install/machine_install_disk_status.ts";
import { clusterMachineRequestStatusController } from "../../../controllers/clusters/provider/cluster_machine_request_status.ts";
import { machineRequestController } from "../../../controllers/clusters/provider/machine_request.ts";
import { machineRequestSetController } from "../../../controllers/clusters/provider/machine_request_set.ts";
import { registrationController } from "../../../controllers/clusters/provider/registration.ts";
import { machineDisruptionController } from "../../../controllers/rollout/disruption/machine_disruption.ts";
import { clusterDisruptionsController } from "../../../controllers/rollout/scheduling/cluster_disruptions.ts";
import { clusterCanariesController } from "../../../controllers/rollout/verification/cluster_canaries.ts";
import { configVerificationController } from "../../../controllers/rollout/verification/config_verification.ts";
import { rebootVerificationController } from "../../../controllers/rollout/verification/reboot_verification.ts";
import { etcdDatabaseStatusController } from "../../../controllers/safety/etcd/database_status.ts";
import { etcdDefragmentationController } from "../../../controllers/safety/etcd/defragmentation.ts";
import { appliedPatchesController } from "../../../controllers/rollout/rollback/applied_patches.ts";
import { rolloutWatchController } from "../../../controllers/rollout/observer/rollout_watch.ts";
import { configRollbackController } from "../../../controllers/rollout/rollback/config_rollback.ts";
import { etcdRecoveryStatusController } from "../../../controllers/clusters/backup/etcd_recovery_status.ts";
import { machineSetStatusController } from "../../../controllers/clusters/machine_set_status.ts";
import { clusterStatusController } from "../../../controllers/clusters/cluster_status.ts";
import { clusterEndpointController } from "../../../controllers/clusters/cluster_endpoint.ts";
import { loadBalancerConfigController } from "../../../controllers/clusters/load_balancer_config.ts";
import { machineJoinConfigController } from "../../../controllers/config/generate/machine_join_config.ts";
import { clusterMachineTalosVersionController } from "../../../controllers/config/generate/cluster_machine_talos_version.ts";
import { machineConfigGenOptionsController } from "../../../controllers/config/generate/machine_config_gen_options.ts";
import { clusterMachineConfigController } from "../../../controllers/config/generate/cluster_machine_config.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { Api } from "../server/api.ts";
import { INSTALL_IMAGES, type Ports } from "../server/ports.ts";
import { recordControllers } from "../../../controllers/rollout/records/controllers.ts";
import type { Network } from "../server/network.ts";
import { machineObservationController } from "../../../controllers/rollout/observer/machine_observation.ts";
import { clusterDrainStatusController } from "../../../controllers/rollout/drain/cluster_drain_status.ts";

/** The controllers of everything that changes a machine or takes it down. */
export function controllersOf(
  state: State,
  shared: Ports,
  api: Api,
  { world }: Network,
): Controller[] {
  const { hasProvider, lastOperation } = world.profile;
  const ports = {
    ...shared,
    newUuid: () => String(world.chance.next()),
    nodes: api.nodePort,
    requests: api.requestPort,
    shutDown: shared.talos.shutDown,
    teardown: { ...createTeardownPort(state), releaseName: () => Promise.resolve() },
    lastLogLines: () => Promise.resolve([]),
    history: { list: () => [] },
    patchText: ({ spec }: Resource<typeof ConfigPatch>) => spec.data,
    redactLogLine: (_machine: string, line: string) => line,
  };
  return [
    machineSetNodeController(ports),
    clusterMachineController(ports),
    clusterMachineIdentityController(),
    clusterMachineStatusController(ports),
    clusterMachineConfigStatusController(ports),
    machineObservationController(ports),
    healthGateFailureController(ports),
    machineSetSlotsController(ports),
    ...recordControllers(ports),
    clusterDisruptionsController(ports),
    machineDisruptionController(ports),
    clusterDrainStatusController(ports),
    healthCheckController(ports),
    machineUpgradeController(ports),
    upgradeRolloutController(ports),
    talosUpgradeStatusController(),
    clusterRepairStatusController(ports),
    etcdRosterController(ports),
    ...hasProvider
      ? [
        registrationController(),
        machineRequestSetController(),
        machineRequestController(ports),
        clusterMachineRequestStatusController(ports),
      ]
      : [],
    ...configControllers(),
    clusterCanariesController(ports),
    configVerificationController(ports),
    rebootVerificationController(ports),
    etcdDatabaseStatusController(ports),
    etcdDefragmentationController(ports),

    appliedPatchesController(INSTALL_IMAGES),
    rolloutWatchController(ports),
    configRollbackController(ports),
    // Idle controllers would take a large part of a run's time.
    ...lastOperation === "etcd restore" ? [etcdRecoveryStatusController(ports)] : [],
    ...lastOperation === "deletion"
      ? [machineSetStatusController(ports), clusterStatusController(ports)]
      : [],
  ];
}

/** The controllers that generate machine configurations. They make no calls. */
export function configControllers(): Controller[] {
  return [
    clusterEndpointController(),
    loadBalancerConfigController({ address: "fdae::1", firstPort: 10_000, lastPort: 10_000 }),
    machineJoinConfigController(),
    machineInstallDiskStatusController(),
    SCHEMATICS,
    clusterMachineTalosVersionController(),
    machineConfigGenOptionsController(),
    clusterMachineConfigPatchesController({ textOf: ({ spec }) => spec.data }),
    clusterMachineConfigController(INSTALL_IMAGES),
  ];
}

const SCHEMATICS = defineController({
  name: "simulation.Schematics",
  primary: ClusterMachine,
  inputs: { cluster: parent(Cluster, LABEL_CLUSTER) },
  output: SchematicConfiguration,
  keepsPrimary: false,
  plan: (_machine, { cluster }): Plan<typeof SchematicConfiguration> => ({
    kind: "write",
    spec: { talosVersion: cluster?.spec.talosVersion ?? "" },
  }),
});
