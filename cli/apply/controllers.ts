// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server's controllers that a run uses. Those that create, allocate, repair or audit machines
 * are left out, and so is any new controller until it is listed here.
 *
 * @module
 */

import { appliedPatchesController } from "../../controllers/rollout/rollback/applied_patches.ts";
import { clusterCanariesController } from "../../controllers/rollout/verification/cluster_canaries.ts";
import { clusterDisruptionsController } from "../../controllers/rollout/scheduling/cluster_disruptions.ts";
import { clusterDrainStatusController } from "../../controllers/rollout/drain/cluster_drain_status.ts";
import { clusterEndpointController } from "../../controllers/clusters/cluster_endpoint.ts";
import { clusterHealthCheckStatusController } from "../../controllers/kubernetes/cluster_health_check_status.ts";
import { clusterHookStatusController } from "../../controllers/rollout/disruption/cluster_hook_status.ts";
import { clusterMachineConfigController } from "../../controllers/config/generate/cluster_machine_config.ts";
import { clusterMachineConfigPatchesController } from "../../controllers/config/generate/cluster_machine_config_patches.ts";
import { clusterMachineConfigStatusController } from "../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { clusterMachineController } from "../../controllers/clusters/cluster_machine.ts";
import { clusterMachineIdentityController } from "../../controllers/clusters/cluster_machine_identity.ts";
import { clusterMachineStatusController } from "../../controllers/clusters/cluster_machine_status.ts";
import { clusterMachineTalosVersionController } from "../../controllers/config/generate/cluster_machine_talos_version.ts";
import { clusterProbeStatusController } from "../../controllers/rollout/verification/probe_status.ts";
import { clusterRiskStatusController } from "../../controllers/safety/risk/cluster_risk_status.ts";
import { clusterStatusController } from "../../controllers/clusters/cluster_status.ts";
import { clusterSurveyController } from "../../controllers/kubernetes/cluster_survey.ts";
import { nodeMetadataController } from "../../controllers/kubernetes/node_metadata.ts";
import { clusterVolumeStatusController } from "../../controllers/kubernetes/volume_status.ts";
import { configRollbackController } from "../../controllers/rollout/rollback/config_rollback.ts";
import { configVerificationController } from "../../controllers/rollout/verification/config_verification.ts";
import { controlPlaneStatusController } from "../../controllers/clusters/control_plane_status.ts";
import { healthGateFailureController } from "../../controllers/rollout/observer/health_gate_failure.ts";
import { imagePullRequestController } from "../../controllers/kubernetes/upgrade/image_pull_request.ts";
import { imagePullStatusController } from "../../controllers/kubernetes/upgrade/image_pull_status.ts";
import { kubernetesRolloutController } from "../../controllers/kubernetes/upgrade/rollout.ts";
import { kubernetesUpgradeStatusController } from "../../controllers/kubernetes/upgrade/status.ts";
import { loadBalancerConfigController } from "../../controllers/clusters/load_balancer_config.ts";
import { machineConfigGenOptionsController } from "../../controllers/config/generate/machine_config_gen_options.ts";
import { machineDiagnosisController } from "../../controllers/rollout/gate/machine_diagnosis.ts";
import { machineDisruptionController } from "../../controllers/rollout/disruption/machine_disruption.ts";
import { machineObservationController } from "../../controllers/rollout/observer/machine_observation.ts";
import { machinePendingUpdatesController } from "../../controllers/lifecycle/apply/machine_pending_updates.ts";
import { machineSetConfigStatusController } from "../../controllers/rollout/scheduling/machine_set_config_status.ts";
import { machineSetSlotsController } from "../../controllers/rollout/scheduler.ts";
import { machineSetStatusController } from "../../controllers/clusters/machine_set_status.ts";
import { machineUpgradeController } from "../../controllers/lifecycle/upgrade/machine_upgrade.ts";
import { machineVolumeStatusController } from "../../controllers/safety/risk/machine_volume_status.ts";
import { progressDeadlineController } from "../../controllers/rollout/deadline/progress_deadline.ts";
import { rebootVerificationController } from "../../controllers/rollout/verification/reboot_verification.ts";
import { recordControllers } from "../../controllers/rollout/records/controllers.ts";
import { rolloutWatchController } from "../../controllers/rollout/observer/rollout_watch.ts";
import { talosUpgradeStatusController } from "../../controllers/lifecycle/upgrade/talos_upgrade_status.ts";
import { upgradeRolloutController } from "../../controllers/lifecycle/upgrade/upgrade_rollout.ts";
import type { InstallImageSource } from "../../controllers/config/install/install_image.ts";
import { createRequestPort } from "../../controllers/rollout/disruption/request_port.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createClusterTeardownPort } from "../../server/start/teardown_port.ts";
import type { Calls } from "./calls.ts";

/** The controllers find the API servers in the list of a load balancer, which need not listen. */
const NO_BALANCER = { address: "::1", firstPort: 10_000, lastPort: 10_000 };

/** Only clients compress texts. */
function textOf({ spec }: { readonly spec: { readonly data: string } }): string {
  return spec.data;
}

export function listControllers(
  state: StateCore,
  calls: Calls,
  installImages: InstallImageSource,
  clock: Clock,
): Controller[] {
  const ports = {
    ...calls,
    clock,
    installImages,
    teardown: createClusterTeardownPort(state),
    requests: createRequestPort(state),
    patchText: textOf,
    manifestText: textOf,
    history: { list: () => [] },
    // Kernel logs arrive only through a server's tunnel.
    lastLogLines: () => Promise.resolve([]),
    redactLogLine: (_machine: string, line: string) => line,
    shutDown: () => Promise.reject(new CodedError("permissionDenied", "A run shuts nothing down")),
  };
  return [
    clusterEndpointController(),
    loadBalancerConfigController(NO_BALANCER),
    clusterMachineController(ports),
    clusterMachineIdentityController(),
    clusterMachineStatusController(ports),
    machineSetStatusController(ports),
    controlPlaneStatusController(),
    clusterStatusController(ports),
    clusterSurveyController(ports),
    nodeMetadataController(ports),
    clusterHealthCheckStatusController(ports),
    clusterVolumeStatusController(ports),
    machineConfigGenOptionsController(),
    clusterMachineTalosVersionController(),
    clusterMachineConfigPatchesController({ textOf }),
    clusterMachineConfigController(installImages),
    clusterMachineConfigStatusController(ports),
    machinePendingUpdatesController(),
    clusterRiskStatusController(ports),
    machineVolumeStatusController(ports),
    machineSetSlotsController(ports),
    machineSetConfigStatusController(),
    ...recordControllers(ports),
    progressDeadlineController(ports),
    clusterDisruptionsController(ports),
    machineDisruptionController(ports),
    clusterDrainStatusController(ports),
    clusterHookStatusController(ports),
    clusterProbeStatusController(),
    rebootVerificationController(ports),
    configVerificationController(ports),
    clusterCanariesController(ports),
    machineObservationController(ports),
    healthGateFailureController(ports),
    rolloutWatchController(ports),
    machineDiagnosisController(ports),
    appliedPatchesController(installImages),
    configRollbackController(ports),
    machineUpgradeController(ports),
    upgradeRolloutController(ports),
    talosUpgradeStatusController(),
    kubernetesRolloutController(ports),
    imagePullRequestController(),
    imagePullStatusController(ports),
    kubernetesUpgradeStatusController(),
  ];
}
