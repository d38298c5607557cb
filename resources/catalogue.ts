// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The list of all resource types.
 *
 * A type that nothing writes yet is declared in the `unwritten.ts` of its folder. It has no
 * exported name, so code cannot use it by mistake. It moves to its own file when it gets a writer.
 *
 * @module
 */

import type { ResourceType } from "../cosi/resource.ts";
import { AccessPolicy } from "./auth/access_policy.ts";
import { Identity } from "./auth/identity.ts";
import { PublicKey } from "./auth/public_key.ts";
import { SamlLabelRule } from "./auth/saml_label_rule.ts";
import { TokenExchangeRule } from "./auth/token_exchange_rule.ts";
import { SignIn } from "./auth/sign_in.ts";
import { User } from "./auth/user.ts";
import { CurrentUser } from "./auth/current_user.ts";
import { Permission } from "./auth/permission.ts";
import { ClusterPermission } from "./auth/cluster_permission.ts";
import { IdentityLastActive } from "./auth/identity_last_active.ts";
import { PublicKeyLastActive } from "./auth/public_key_last_active.ts";
import { IdentityStatus } from "./auth/identity_status.ts";
import { ServiceAccountStatus } from "./auth/service_account_status.ts";
import { UNWRITTEN_AUTH } from "./auth/unwritten.ts";
import { KubernetesHealthCheck } from "./kubernetes/kubernetes_health_check.ts";
import { KubernetesHealthCheckStatus } from "./kubernetes/kubernetes_health_check_status.ts";
import { KubernetesVersion } from "./kubernetes/kubernetes_version.ts";
import { MachineUpgradeStatus } from "./machine/machine_upgrade_status.ts";
import { ClusterAffiliates } from "./kubernetes/cluster_affiliates.ts";
import { ClusterKubernetesManifestsStatus } from "./kubernetes/cluster_kubernetes_manifests_status.ts";
import { ClusterKubernetesNodes } from "./kubernetes/cluster_kubernetes_nodes.ts";
import { ClusterWorkloadProxyStatus } from "./kubernetes/cluster_workload_proxy_status.ts";
import { DiscoveryAffiliate } from "./cluster/discovery_affiliate.ts";
import { DiscoveryAffiliateDeleteTask } from "./kubernetes/discovery_affiliate_delete_task.ts";
import { ExposedService } from "./kubernetes/exposed_service.ts";
import { ImagePullRequest } from "./kubernetes/image_pull_request.ts";
import { ImagePullStatus } from "./kubernetes/image_pull_status.ts";
import { KubernetesManifestGroup } from "./kubernetes/kubernetes_manifest_group.ts";
import { KubernetesManifestGroupStatus } from "./kubernetes/kubernetes_manifest_group_status.ts";
import { NodeMetadataStatus } from "./kubernetes/node_metadata_status.ts";
import { KubernetesNodeAuditResult } from "./kubernetes/kubernetes_node_audit_result.ts";
import { KubernetesRelease, KubernetesReleaseList } from "./kubernetes/kubernetes_release.ts";
import { KubernetesRollout } from "./kubernetes/kubernetes_rollout.ts";
import { KubernetesServices } from "./kubernetes/kubernetes_services.ts";
import { KubernetesSession } from "./kubernetes/kubernetes_session.ts";
import { KubernetesStatus } from "./kubernetes/kubernetes_status.ts";
import { KubernetesUpgradeManifestStatus } from "./kubernetes/kubernetes_upgrade_manifest_status.ts";
import { KubernetesUpgradeStatus } from "./kubernetes/kubernetes_upgrade_status.ts";
import { ClusterReleaseStatus } from "./release/cluster_release_status.ts";
import { RISK_TYPES } from "./risk/catalogue.ts";
import { VERIFICATION_TYPES } from "./config/config_verification.ts";
import { AppliedPatches, ConfigRollback } from "./config/config_rollback.ts";
import { AutoRevertStatus, HealthGateFailure } from "./config/health_gate_failure.ts";
import { ROTATION_TYPES } from "./rotation/catalogue.ts";
import { EtcdBackup } from "./backup/etcd_backup.ts";
import { RestoreCheck } from "./backup/restore_check.ts";
import { ENCRYPTION_TYPES } from "./encryption/catalogue.ts";
import { BACKUP_TYPES } from "./backup/catalogue.ts";
import { UNWRITTEN_BACKUP } from "./backup/unwritten.ts";
import { Cluster } from "./cluster/cluster.ts";
import { ClusterBootstrapStatus } from "./cluster/cluster_bootstrap_status.ts";
import { ClusterConfigVersion } from "./cluster/cluster_config_version.ts";
import { ClusterEndpoint } from "./cluster/cluster_endpoint.ts";
import { ClusterMachine } from "./cluster/cluster_machine.ts";
import { ClusterMachineIdentity } from "./cluster/cluster_machine_identity.ts";
import { ClusterMachineStatus } from "./cluster/cluster_machine_status.ts";
import { ClusterSecret } from "./cluster/cluster_secret.ts";
import { ClusterStatus } from "./cluster/cluster_status.ts";
import { HANDOVER_TYPES } from "./cluster/handover_catalogue.ts";
import { ClusterTaint } from "./cluster/cluster_taint.ts";
import { ClusterUUID } from "./cluster/cluster_uuid.ts";
import { ControlPlaneStatus } from "./cluster/control_plane_status.ts";
import { LoadBalancerConfig } from "./cluster/load_balancer_config.ts";
import { LoadBalancerStatus } from "./cluster/load_balancer_status.ts";
import { MachineSet } from "./cluster/machine_set.ts";
import { MachineSetConfigStatus } from "./cluster/machine_set_config_status.ts";
import { MachineSetNode } from "./cluster/machine_set_node.ts";
import { MachineUpgrade } from "./machine/machine_upgrade.ts";
import { ClusterTemplateRecord } from "./cluster/cluster_template_record.ts";
import { ClusterMaintenance } from "./maintenance/cluster_maintenance.ts";
import { EtcdAuditResult } from "./cluster/etcd_audit_result.ts";
import { ClusterDestroyStatus } from "./cluster/cluster_destroy_status.ts";
import { MachineSetDestroyStatus } from "./cluster/machine_set_destroy_status.ts";
import { EtcdRoster } from "./cluster/etcd_roster.ts";
import { OngoingTask } from "./cluster/ongoing_task.ts";
import { MachineSetAllocation } from "./cluster/machine_set_allocation.ts";
import { ClusterRepairStatus } from "./maintenance/cluster_repair_status.ts";
import { MachineSetSlots } from "./cluster/machine_set_slots.ts";
import { MachineSetStatus } from "./cluster/machine_set_status.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "./maintenance/disruption.ts";
import { NodeForceDestroyRequest } from "./cluster/node_force_destroy_request.ts";
import { UNWRITTEN_CLUSTER } from "./cluster/unwritten.ts";
import { ClusterMachineConfig } from "./config/cluster_machine_config.ts";
import { ClusterMachineConfigPatch } from "./config/cluster_machine_config_patch.ts";
import { ClusterMachineConfigStatus } from "./config/cluster_machine_config_status.ts";
import { ConfigPatch } from "./config/config_patch.ts";
import { ConfigSecret } from "./config/config_secret.ts";
import { MachineConfigGenOption } from "./config/machine_config_gen_option.ts";
import { MachineAssignment } from "./config/machine_assignment.ts";
import { MachineConfigDiff } from "./config/machine_config_diff.ts";
import { MachinePendingUpdate } from "./config/machine_pending_update.ts";
import { UNWRITTEN_CONFIG } from "./config/unwritten.ts";
import { KubernetesToken } from "./kubernetes/kubernetes_token.ts";
import { UNWRITTEN_KUBERNETES } from "./kubernetes/unwritten.ts";
import { Config } from "./link/config.ts";
import { ConnectionParam } from "./link/connection_param.ts";
import { DefaultJoinToken } from "./link/default_join_token.ts";
import { GRPCTunnelConfig } from "./link/grpc_tunnel_config.ts";
import { IssuedJoinToken } from "./link/issued_join_token.ts";
import { JoinRefusal } from "./link/join_refusal.ts";
import { StrangerRefusal } from "./link/stranger_refusal.ts";
import { JoinToken } from "./link/join_token.ts";
import { JoinTokenStatus } from "./link/join_token_status.ts";
import { JoinTokenUsage } from "./link/join_token_usage.ts";
import { JoinTokenUse } from "./link/join_token_use.ts";
import { Link } from "./link/link.ts";
import { LinkStatus } from "./link/link_status.ts";
import { ClusterSite, Site, SiteRevision, SiteSecret } from "./site/site.ts";
import { MachineMaintenanceConfig } from "./config/machine_maintenance_config.ts";
import { MachineJoinConfig } from "./link/machine_join_config.ts";
import { MachineReadmission } from "./link/machine_readmission.ts";
import { DetachedMachine } from "./link/detached_machine.ts";
import { MachineRevocation } from "./link/machine_revocation.ts";
import { NodeUniqueToken } from "./link/node_unique_token.ts";
import { NodeUniqueTokenStatus } from "./link/node_unique_token_status.ts";
import { ProviderJoinConfig } from "./link/provider_join_config.ts";
import { SharedUUID } from "./link/shared_uuid.ts";
import { SiderolinkAPIConfig } from "./link/siderolink_api_config.ts";
import { UNWRITTEN_LINK } from "./link/unwritten.ts";
import { Machine } from "./machine/machine.ts";
import { MachineClass } from "./machine/machine_class.ts";
import { MachineInstallDiskConfig } from "./machine/machine_install_disk_config.ts";
import { MachineInstallDiskStatus } from "./machine/machine_install_disk_status.ts";
import { MachineInstallation } from "./machine/machine_installation.ts";
import { MaintenanceTask, MaintenanceTaskStatus } from "./machine/maintenance_task.ts";
import { MachineLabel } from "./machine/machine_label.ts";
import { MachineStatus } from "./machine/machine_status.ts";
import { MachineDiagnosis } from "./machine/machine_diagnosis.ts";
import { MachineStatusSnapshot } from "./machine/machine_status_snapshot.ts";
import { UNWRITTEN_MACHINE } from "./machine/unwritten.ts";
import { CloudPlatformConfig } from "./media/cloud_platform_config.ts";
import { InstallationMedia } from "./media/installation_media.ts";
import { InstallationMediaConfig } from "./media/installation_media_config.ts";
import { MetalPlatformConfig } from "./media/metal_platform_config.ts";
import { Quirks } from "./media/quirks.ts";
import { SBCConfig } from "./media/sbc_config.ts";
import { TalosExtensions } from "./media/talos_extensions.ts";
import { UNWRITTEN_MEDIA } from "./media/unwritten.ts";
import { CACHED_TYPES } from "./talos_cache/cached_types.ts";
import { NOTIFICATION_TYPES } from "./notifications/catalogue.ts";
import { ClusterMachineRequestStatus } from "./provider/cluster_machine_request_status.ts";
import { ConfigPatchRequest } from "./provider/config_patch_request.ts";
import { InfraProvider } from "./provider/infra_provider.ts";
import { InfraProviderHealthStatus } from "./provider/infra_provider_health_status.ts";
import { InfraProviderStatus } from "./provider/infra_provider_status.ts";
import { MachineRequest } from "./provider/machine_request.ts";
import { MachineRequestStatus } from "./provider/machine_request_status.ts";
import { BMCConfig } from "./provider/bmc_config.ts";
import { InfraProviderCombinedStatus } from "./provider/infra_provider_combined_status.ts";
import { MachineRequestSet } from "./provider/machine_request_set.ts";
import { MachineRequestSetStatus } from "./provider/machine_request_set_status.ts";
import { InfraMachine } from "./provider/infra_machine.ts";
import { InfraMachineBMCConfig } from "./provider/infra_machine_bmc_config.ts";
import { InfraMachineConfig } from "./provider/infra_machine_config.ts";
import { InfraMachineRegistration } from "./provider/infra_machine_registration.ts";
import { InfraMachineStatus } from "./provider/infra_machine_status.ts";
import { GitSource } from "./git_sources/git_source.ts";
import { GitSourceStatus } from "./git_sources/git_source_status.ts";
import { ChangePage } from "./system/change_page.ts";
import { AcmeCertificate } from "./system/acme_certificate.ts";
import { ClockCheckpoint } from "./system/clock_checkpoint.ts";
import { BackendStatus } from "./system/backend_status.ts";
import { Controller } from "./system/controller.ts";
import { ControllerWait } from "./system/controller_wait.ts";
import { FeaturesConfig } from "./system/features_config.ts";
import { Namespace } from "./system/namespace.ts";
import { ResourceDefinition } from "./system/resource_definition.ts";
import { SysVersion } from "./system/sys_version.ts";
import { UNWRITTEN_SYSTEM } from "./system/unwritten.ts";
import { ClusterMachineTalosVersion } from "./talos/cluster_machine_talos_version.ts";
import { ExtensionsConfiguration } from "./talos/extensions_configuration.ts";
import { KernelArgs } from "./talos/kernel_args.ts";
import { KernelArgsStatus } from "./talos/kernel_args_status.ts";
import { MachineExtensions } from "./talos/machine_extensions.ts";
import { MachineExtensionsStatus } from "./talos/machine_extensions_status.ts";
import { SchematicConfiguration } from "./talos/schematic_configuration.ts";
import { TalosConfig } from "./talos/talos_config.ts";
import { TalosSession } from "./talos/talos_session.ts";
import { TalosSessionStatus } from "./talos/talos_session_status.ts";
import { TalosUpgradeStatus } from "./talos/talos_upgrade_status.ts";
import { OfferedTalosVersion } from "./talos/talos_version.ts";
import { UpgradeRollout } from "./talos/upgrade_rollout.ts";
import { STAGED_UPGRADE_TYPES } from "./staged_upgrades/catalogue.ts";

/** All declared types, grouped by area. Cached Talos types come last. */
export const CATALOGUE: readonly ResourceType[] = [
  Cluster,
  ClusterBootstrapStatus,
  ClusterConfigVersion,
  ClusterEndpoint,
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
  ClusterSecret,
  ...BACKUP_TYPES,
  ...ENCRYPTION_TYPES,
  ...RISK_TYPES,
  RestoreCheck,
  ...NOTIFICATION_TYPES,
  ...STAGED_UPGRADE_TYPES,
  GitSource,
  GitSourceStatus,
  EtcdBackup,
  ...ROTATION_TYPES,
  ClusterStatus,
  ClusterTaint,
  ...HANDOVER_TYPES,
  ClusterUUID,
  ControlPlaneStatus,
  LoadBalancerConfig,
  LoadBalancerStatus,
  MachineSet,
  MachineSetConfigStatus,
  MachineSetNode,
  EtcdAuditResult,
  ClusterDestroyStatus,
  MachineSetDestroyStatus,
  EtcdRoster,
  OngoingTask,
  MachineSetAllocation,
  MachineSetSlots,
  ...VERIFICATION_TYPES,
  HealthGateFailure,
  AppliedPatches,
  ConfigRollback,
  AutoRevertStatus,
  ClusterMaintenance,
  ClusterTemplateRecord,
  ClusterRepairStatus,
  ClusterDisruptions,
  MachineDisruption,
  DisruptionRequest,
  MachineSetStatus,
  NodeForceDestroyRequest,
  MachineAssignment,
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
  ConfigPatch,
  ConfigSecret,
  MachineConfigGenOption,
  MachineConfigDiff,
  MachinePendingUpdate,
  Config,
  ConnectionParam,
  DefaultJoinToken,
  GRPCTunnelConfig,
  JoinRefusal,
  StrangerRefusal,
  JoinToken,
  JoinTokenStatus,
  JoinTokenUsage,
  JoinTokenUse,
  IssuedJoinToken,
  MachineRevocation,
  DetachedMachine,
  SharedUUID,
  Link,
  LinkStatus,
  MachineJoinConfig,
  MachineMaintenanceConfig,
  Site,
  SiteRevision,
  SiteSecret,
  ClusterSite,
  MachineReadmission,
  NodeUniqueToken,
  NodeUniqueTokenStatus,
  ProviderJoinConfig,
  SiderolinkAPIConfig,
  Machine,
  MachineClass,
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
  MachineInstallation,
  MaintenanceTask,
  MaintenanceTaskStatus,
  MachineUpgrade,
  MachineLabel,
  MachineStatus,
  MachineStatusSnapshot,
  MachineDiagnosis,
  InstallationMediaConfig,
  TalosExtensions,
  Quirks,
  InstallationMedia,
  SBCConfig,
  MetalPlatformConfig,
  CloudPlatformConfig,
  ClusterMachineRequestStatus,
  ConfigPatchRequest,
  BMCConfig,
  InfraProviderCombinedStatus,
  MachineRequestSet,
  MachineRequestSetStatus,
  InfraMachine,
  InfraMachineBMCConfig,
  InfraMachineConfig,
  InfraMachineRegistration,
  InfraMachineStatus,
  InfraProvider,
  InfraProviderHealthStatus,
  InfraProviderStatus,
  MachineRequest,
  MachineRequestStatus,
  BackendStatus,
  Controller,
  ControllerWait,
  FeaturesConfig,
  Namespace,
  ResourceDefinition,
  SysVersion,
  ClusterMachineTalosVersion,
  SchematicConfiguration,
  TalosConfig,
  TalosSession,
  TalosSessionStatus,
  OfferedTalosVersion,
  ClusterReleaseStatus,
  KubernetesVersion,
  KubernetesRelease,
  KubernetesReleaseList,
  MachineExtensionsStatus,
  MachineExtensions,
  KernelArgsStatus,
  KernelArgs,
  ExtensionsConfiguration,
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
  MachineUpgradeStatus,
  UpgradeRollout,
  TalosUpgradeStatus,
  AccessPolicy,
  SamlLabelRule,
  TokenExchangeRule,
  Identity,
  PublicKey,
  SignIn,
  ChangePage,
  AcmeCertificate,
  ClockCheckpoint,
  User,
  CurrentUser,
  Permission,
  ClusterPermission,
  IdentityLastActive,
  PublicKeyLastActive,
  IdentityStatus,
  ServiceAccountStatus,
  ...UNWRITTEN_AUTH,
  ...UNWRITTEN_BACKUP,
  ...UNWRITTEN_CLUSTER,
  ...UNWRITTEN_CONFIG,
  ClusterAffiliates,
  ClusterKubernetesManifestsStatus,
  ClusterKubernetesNodes,
  ClusterWorkloadProxyStatus,
  DiscoveryAffiliate,
  DiscoveryAffiliateDeleteTask,
  ExposedService,
  ImagePullRequest,
  ImagePullStatus,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  KubernetesNodeAuditResult,
  NodeMetadataStatus,
  KubernetesRollout,
  KubernetesServices,
  KubernetesSession,
  KubernetesStatus,
  KubernetesUpgradeManifestStatus,
  KubernetesUpgradeStatus,
  KubernetesToken,
  ...UNWRITTEN_KUBERNETES,
  ...UNWRITTEN_LINK,
  ...UNWRITTEN_MACHINE,
  ...UNWRITTEN_MEDIA,
  ...UNWRITTEN_SYSTEM,
  ...CACHED_TYPES,
];
