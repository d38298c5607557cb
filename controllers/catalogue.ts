// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Every controller of the program, in one explicit list.
 *
 * @module
 */

import type { Clock } from "../lib/base/clock.ts";
import type { Controller } from "../lib/cosi/controller.ts";
import type { Resource } from "../lib/cosi/resource.ts";
import type { KubernetesApi } from "../adapters/kubernetes/api.ts";
import type { PeerTable } from "../link/peers.ts";
import type { ConfigPatch } from "../resources/config/config_patch.ts";
import type { TalosApi } from "../talos/api.ts";
import type { OpenDedicatedSession } from "../talos/dedicated_session.ts";
import type { ChangePort, HistoryPort } from "./shared/change_port.ts";
import type { SchematicPort } from "./config/image/schematic_change.ts";
import { etcdBackupController } from "./clusters/backup/etcd_backup.ts";
import { etcdBackupEncryptionController } from "./clusters/backup/etcd_backup_encryption.ts";
import { etcdBackupOverallStatusController } from "./clusters/backup/etcd_backup_overall_status.ts";
import { etcdBackupStatusController } from "./clusters/backup/etcd_backup_status.ts";
import { etcdBackupStoreStatusController } from "./clusters/backup/etcd_backup_store_status.ts";
import { etcdRecoveryStatusController } from "./clusters/backup/etcd_recovery_status.ts";
import {
  type ServerBackupPort,
  serverBackupStatusController,
} from "./clusters/backup/server_backup_status.ts";
import type { Retention } from "./clusters/backup/retention.ts";
import type { BackupPorts } from "./clusters/backup/backup_target.ts";
import { appliedPatchesController } from "./rollout/rollback/applied_patches.ts";
import { configRollbackController } from "./rollout/rollback/config_rollback.ts";
import { autoRevertStatusController } from "./rollout/rollback/auto_revert_status.ts";
import { machineProblemsController } from "./safety/problems/machine_problems.ts";
import { machineDiagnosisController } from "./rollout/gate/machine_diagnosis.ts";
import { rolloutWatchController } from "./rollout/observer/rollout_watch.ts";
import { healthGateFailureController } from "./rollout/observer/health_gate_failure.ts";
import {
  type GitSourcePorts,
  gitSourceStatusController,
} from "./fleet/git_sources/git_source_status.ts";
import type { KubernetesAdapters } from "./kubernetes/adapters.ts";
import { affiliatesController } from "./kubernetes/discovery/affiliates.ts";
import { affiliateDeleteTasksController } from "./kubernetes/discovery/delete_tasks.ts";
import { bootstrapManifestStatusController } from "./kubernetes/manifests/bootstrap_status.ts";
import { manifestsStatusController } from "./kubernetes/manifests/cluster_status.ts";
import { cniVerificationController } from "./kubernetes/manifests/cni_verification.ts";
import { manifestGroupStatusController } from "./kubernetes/manifests/group_status.ts";
import { clusterHealthCheckStatusController } from "./kubernetes/cluster_health_check_status.ts";
import { clusterSurveyController } from "./kubernetes/cluster_survey.ts";
import { clusterDnsStatusController } from "./kubernetes/dns_status.ts";
import { nodeMetadataController } from "./kubernetes/node_metadata.ts";
import { nodeAuditController } from "./kubernetes/node_audit.ts";
import { kubernetesNodesController } from "./kubernetes/nodes.ts";
import { annotatedServicesController } from "./kubernetes/services/annotated.ts";
import { exposedServicesController } from "./kubernetes/services/exposed.ts";
import { exposerController } from "./kubernetes/services/exposer.ts";
import { kubernetesSessionController } from "./kubernetes/session.ts";
import { kubernetesStatusController } from "./kubernetes/status.ts";
import { imagePullRequestController } from "./kubernetes/upgrade/image_pull_request.ts";
import { imagePullStatusController } from "./kubernetes/upgrade/image_pull_status.ts";
import { kubernetesRolloutController } from "./kubernetes/upgrade/rollout.ts";
import { kubernetesUpgradeStatusController } from "./kubernetes/upgrade/status.ts";
import { silenceStatusController } from "./fleet/notifications/silence_status.ts";
import {
  type NotificationPorts,
  targetStatusController,
} from "./fleet/notifications/target_status.ts";
import { clusterSecretsRotationStatusController } from "./lifecycle/rotation/cluster_secrets_rotation_status.ts";
import { podRestartStatusController } from "./lifecycle/rotation/pod_restart_status.ts";
import { secretRotationController } from "./lifecycle/rotation/secret_rotation.ts";
import { clusterBootstrapStatusController } from "./clusters/cluster_bootstrap_status.ts";
import { clusterConfigVersionController } from "./clusters/cluster_config_version.ts";
import { deferredChangesController } from "./clusters/deferred_changes.ts";
import { clusterEndpointController } from "./clusters/cluster_endpoint.ts";
import { clusterMachineController } from "./clusters/cluster_machine.ts";
import { clusterMachineIdentityController } from "./clusters/cluster_machine_identity.ts";
import { clusterMachineStatusController } from "./clusters/cluster_machine_status.ts";
import {
  clusterImportStatusController,
  type ImportPorts,
} from "./clusters/adoption/cluster_import_status.ts";
import { clusterUuidController } from "./clusters/cluster_uuid.ts";
import { clusterSecretsController, type ClusterSecretsPorts } from "./clusters/cluster_secrets.ts";
import { controlPlaneStatusController } from "./clusters/control_plane_status.ts";
import { clusterStatusController } from "./clusters/cluster_status.ts";
import {
  type BalancerAddresses,
  loadBalancerConfigController,
} from "./clusters/load_balancer_config.ts";
import {
  type BalancerPort,
  loadBalancerStatusController,
} from "./clusters/load_balancer_status.ts";
import { machineSetNodeController } from "./clusters/allocation/machine_set_node.ts";
import type { NodePort } from "./clusters/allocation/node_port.ts";
import {
  clusterDestroyStatusController,
  machineSetDestroyStatusController,
} from "./clusters/destroy_statuses.ts";
import { clusterRiskStatusController } from "./safety/risk/cluster_risk_status.ts";
import { clusterClockStatusController } from "./safety/independence/cluster_clock_status.ts";
import { clusterIndependenceController } from "./safety/independence/cluster_independence.ts";
import { machineVolumeStatusController } from "./safety/risk/machine_volume_status.ts";
import {
  clusterDiskKeyController,
  type DiskKeyPort,
} from "./machines/encryption/cluster_disk_key.ts";
import { etcdAuditResultController } from "./safety/etcd/etcd_audit_result.ts";
import { etcdDatabaseStatusController } from "./safety/etcd/database_status.ts";
import { etcdDefragmentationController } from "./safety/etcd/defragmentation.ts";
import { etcdRosterController } from "./safety/etcd/etcd_roster.ts";
import { ongoingTasksController } from "./clusters/ongoing_tasks.ts";
import { machineSetStatusController } from "./clusters/machine_set_status.ts";
import { talosConfigController } from "./clusters/talos_config.ts";
import type { ClusterTeardownPort } from "./shared/teardown_port.ts";
import { clusterMachineConfigController } from "./config/generate/cluster_machine_config.ts";
import { clusterMachineConfigPatchesController } from "./config/generate/cluster_machine_config_patches.ts";
import { clusterMachineConfigStatusController } from "./lifecycle/apply/cluster_machine_config_status.ts";
import { clusterMachineTalosVersionController } from "./config/generate/cluster_machine_talos_version.ts";
import type { InstallImageSource } from "./config/install/install_image.ts";
import { machineConfigGenOptionsController } from "./config/generate/machine_config_gen_options.ts";
import { machineInstallDiskStatusController } from "./config/install/machine_install_disk_status.ts";
import { identityStatusController } from "./fleet/auth/identity_status.ts";
import { serviceAccountStatusController } from "./fleet/auth/service_account_status.ts";
import { configPatchRequestController } from "./config/generate/config_patch_request.ts";
import { machineConfigDiffsController } from "./lifecycle/apply/machine_config_diffs.ts";
import { machinePendingUpdatesController } from "./lifecycle/apply/machine_pending_updates.ts";
import { machineInstallationController } from "./lifecycle/install/machine_installation.ts";
import { machineMaintenanceConfigController } from "./config/maintenance/machine_maintenance_config.ts";
import type { PartialEdits } from "../talos/partial_edits.ts";
import { machineJoinConfigController } from "./config/generate/machine_join_config.ts";
import { schematicConfigurationController } from "./config/image/schematic_configuration.ts";
import { linkPeerController } from "./machines/link/link_peer.ts";
import { nodeTokenController, type NodeTokenPort } from "./machines/link/node_token.ts";
import { nodeTokenStatusController } from "./machines/link/node_token_status.ts";
import { machineController } from "./machines/inventory/machine.ts";
import { machineStatusController } from "./machines/inventory/machine_status.ts";
import { clusterHookStatusController } from "./rollout/disruption/cluster_hook_status.ts";
import { clusterDisruptionsController } from "./rollout/scheduling/cluster_disruptions.ts";
import {
  machineDisruptionController,
  type ProcedurePorts,
} from "./rollout/disruption/machine_disruption.ts";
import { clusterRepairStatusController } from "./lifecycle/repair/cluster_repair_status.ts";
import { machineSetConfigStatusController } from "./rollout/scheduling/machine_set_config_status.ts";
import { machineSetSlotsController } from "./rollout/scheduler.ts";
import { clusterMachineRequestStatusController } from "./clusters/provider/cluster_machine_request_status.ts";
import {
  combinedStatusController,
  type ProviderPort,
} from "./clusters/provider/combined_status.ts";
import { registrationController } from "./clusters/provider/registration.ts";
import { machineRequestSetController } from "./clusters/provider/machine_request_set.ts";
import { machineRequestController } from "./clusters/provider/machine_request.ts";
import { machineRequestSetStatusController } from "./clusters/provider/machine_request_set_status.ts";
import { infraMachineController } from "./clusters/provider/infra_machine.ts";
import { bmcConfigController } from "./clusters/provider/bmc_config.ts";
import { stagedManifestsController } from "./fleet/staged_upgrades/manifests.ts";
import { stagedStopController } from "./fleet/staged_upgrades/stop.ts";
import { stagedUpgradeController } from "./fleet/staged_upgrades/staged_upgrade.ts";
import { type BackendPort, backendStatusController } from "./fleet/system/backend_status.ts";
import { type ObserveFaults, serverFaultController } from "./fleet/system/server_fault.ts";
import { type TalosCachePort, talosSessionController } from "./machines/sessions/session.ts";
import {
  type SessionHealthPort,
  talosSessionStatusController,
} from "./machines/sessions/session_status.ts";
import { healthCheckController } from "./lifecycle/upgrade/health_check.ts";
import { kernelArgsStatusController } from "./lifecycle/upgrade/kernel_args_status.ts";
import { machineExtensionsController } from "./lifecycle/upgrade/machine_extensions.ts";
import { machineExtensionsStatusController } from "./lifecycle/upgrade/machine_extensions_status.ts";
import { machineUpgradeController } from "./lifecycle/upgrade/machine_upgrade.ts";
import { maintenanceTaskController } from "./lifecycle/upgrade/maintenance_task.ts";
import { machineUpgradeStatusController } from "./lifecycle/upgrade/machine_upgrade_status.ts";
import { releaseStatusController } from "./fleet/release/release_status.ts";
import { talosUpgradeStatusController } from "./lifecycle/upgrade/talos_upgrade_status.ts";
import type { UpgradePorts } from "./lifecycle/upgrade/upgrade_calls.ts";
import { clusterCanariesController } from "./rollout/verification/cluster_canaries.ts";
import { configVerificationController } from "./rollout/verification/config_verification.ts";
import { clusterProbeStatusController } from "./rollout/verification/probe_status.ts";
import { rebootVerificationController } from "./rollout/verification/reboot_verification.ts";
import { upgradeRolloutController } from "./lifecycle/upgrade/upgrade_rollout.ts";
import { clusterVolumeStatusController } from "./kubernetes/volume_status.ts";
import { progressDeadlineController } from "./rollout/deadline/progress_deadline.ts";
import { recordControllers } from "./rollout/records/controllers.ts";
import { machineObservationController } from "./rollout/observer/machine_observation.ts";
import { clusterDrainStatusController } from "./rollout/drain/cluster_drain_status.ts";

/** The external dependencies of the controllers. */
export interface Adapters
  extends BackupPorts, DiskKeyPort, ClusterSecretsPorts, KubernetesAdapters, NodeTokenPort {
  readonly clock: Clock;
  readonly backend: BackendPort;
  readonly observeFaults: ObserveFaults;
  readonly peers: PeerTable;
  readonly talos: TalosApi & PartialEdits;
  readonly visit: OpenDedicatedSession;
  readonly retention: Retention;
  readonly serverBackup: ServerBackupPort;
  readonly talosCache: TalosCachePort;
  readonly sessions: SessionHealthPort;
  readonly balancers: BalancerPort;
  readonly kubernetes: KubernetesApi;
  readonly balancerAddresses: BalancerAddresses;
  readonly installImages: InstallImageSource;
  readonly schematics: SchematicPort;
  readonly providers: ProviderPort;
  readonly lastLogLines: UpgradePorts["lastLogLines"];
  /** Removes the server's tokens from a line of a machine's log. */
  readonly redactLogLine: (machine: string, line: string) => string;
  readonly changes: ChangePort;
  readonly history: HistoryPort;
  readonly notifications: NotificationPorts;
  readonly teardown: ClusterTeardownPort;
  readonly shutDown: ProcedurePorts["shutDown"];
  readonly requests: ProcedurePorts["requests"];
  readonly nodes: NodePort;
  readonly gitSources: GitSourcePorts;
  readonly annotateCluster: ImportPorts["annotateCluster"];
  /** Generates a random UUID for a cluster. */
  readonly newUuid: () => string;
  /** The text of a patch, which clients may have compressed. */
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

function kubernetesControllers(adapters: Adapters): Controller[] {
  return [
    kubernetesSessionController(adapters),
    kubernetesStatusController(adapters),
    kubernetesNodesController(),
    clusterDnsStatusController(adapters),
    clusterSurveyController(adapters),
    clusterHealthCheckStatusController(adapters),
    clusterVolumeStatusController(adapters),
    nodeAuditController(adapters),
    nodeMetadataController(adapters),
    affiliatesController(adapters),
    affiliateDeleteTasksController(),
    manifestGroupStatusController(adapters),
    cniVerificationController(adapters),
    manifestsStatusController(),
    bootstrapManifestStatusController(adapters),
    kubernetesRolloutController(adapters),
    imagePullRequestController(),
    imagePullStatusController(adapters),
    kubernetesUpgradeStatusController(),
    annotatedServicesController(adapters),
    exposedServicesController(adapters),
    exposerController(adapters),
  ];
}

/** Creates all controllers with the given adapters. */
export function controllerCatalogue(adapters: Adapters): Controller[] {
  return [
    backendStatusController(adapters),
    serverFaultController(adapters),
    machineController(),
    machineStatusController(),
    linkPeerController(adapters),
    nodeTokenController(adapters),
    nodeTokenStatusController(adapters),
    talosSessionController(adapters),
    talosSessionStatusController(adapters),
    gitSourceStatusController(adapters.gitSources),
    machineJoinConfigController(),
    machineMaintenanceConfigController(adapters),
    machineInstallDiskStatusController(),
    machineConfigGenOptionsController(),
    clusterUuidController(adapters),
    clusterConfigVersionController(),
    clusterSecretsController(adapters),
    clusterImportStatusController(adapters),
    clusterDiskKeyController(adapters),
    talosConfigController(adapters),
    ...backupControllers(adapters),
    secretRotationController(adapters),
    podRestartStatusController(adapters),
    clusterSecretsRotationStatusController(),
    clusterEndpointController(),
    loadBalancerConfigController(adapters.balancerAddresses),
    loadBalancerStatusController(adapters),
    ...kubernetesControllers(adapters),
    clusterMachineController(adapters),
    schematicConfigurationController(adapters),
    machineInstallationController(adapters),
    clusterMachineTalosVersionController(),
    configPatchRequestController(),
    identityStatusController(),
    serviceAccountStatusController(),
    clusterMachineConfigPatchesController({ textOf: adapters.patchText }),
    clusterMachineConfigController(adapters.installImages),
    ...rolloutControllers(adapters),
    clusterMachineConfigStatusController(adapters),
    machineConfigDiffsController(adapters),
    ...upgradeControllers(adapters),
    machinePendingUpdatesController(),
    clusterRiskStatusController(adapters),
    machineVolumeStatusController(adapters),
    clusterIndependenceController(),
    clusterClockStatusController(adapters),
    machineSetConfigStatusController(),
    clusterBootstrapStatusController(adapters),
    clusterMachineIdentityController(),
    clusterMachineStatusController(adapters),
    machineSetNodeController(adapters),
    deferredChangesController(adapters),
    machineSetStatusController(adapters),
    ...providerControllers(adapters),
    etcdRosterController(adapters),
    etcdAuditResultController(),
    etcdDatabaseStatusController(adapters),
    etcdDefragmentationController(adapters),
    machineSetDestroyStatusController(),
    clusterDestroyStatusController(),
    ongoingTasksController(),
    targetStatusController(adapters.notifications),
    silenceStatusController(adapters),
    controlPlaneStatusController(),
    clusterStatusController(adapters),
  ];
}

function backupControllers(adapters: Adapters): Controller[] {
  return [
    etcdBackupController(adapters),
    etcdBackupEncryptionController(),
    etcdBackupOverallStatusController(),
    etcdBackupStatusController(adapters),
    etcdBackupStoreStatusController(adapters),
    etcdRecoveryStatusController(adapters),
    serverBackupStatusController(adapters),
  ];
}

function rolloutControllers(adapters: Adapters): Controller[] {
  return [
    clusterRepairStatusController(adapters),
    machineSetSlotsController(adapters),
    ...recordControllers(adapters),
    progressDeadlineController(adapters),
    clusterDisruptionsController(adapters),
    machineDisruptionController(adapters),
    clusterDrainStatusController(adapters),
    clusterHookStatusController(adapters),
    clusterProbeStatusController(),
    rebootVerificationController(adapters),
    configVerificationController(adapters),
    machineObservationController(adapters),
    healthGateFailureController(adapters),
    rolloutWatchController(adapters),
    machineDiagnosisController(adapters),
    machineProblemsController(adapters),
    appliedPatchesController(adapters.installImages),
    configRollbackController(adapters),
    autoRevertStatusController(adapters),
    clusterCanariesController(adapters),
  ];
}

function providerControllers(adapters: Adapters): Controller[] {
  return [
    clusterMachineRequestStatusController(adapters),
    combinedStatusController(adapters),
    registrationController(),
    machineRequestSetController(),
    machineRequestController(adapters),
    machineRequestSetStatusController(),
    infraMachineController(adapters),
    bmcConfigController(),
  ];
}

function upgradeControllers(adapters: Adapters): Controller[] {
  return [
    machineUpgradeController(adapters),
    machineUpgradeStatusController(),
    maintenanceTaskController(adapters),
    machineExtensionsController(),
    machineExtensionsStatusController(),
    kernelArgsStatusController(),
    releaseStatusController(adapters),
    upgradeRolloutController(adapters),
    healthCheckController(adapters),
    stagedUpgradeController(adapters),
    stagedStopController(),
    stagedManifestsController(adapters),
    talosUpgradeStatusController(),
  ];
}
