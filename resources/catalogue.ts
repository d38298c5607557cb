// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The list of all resource types.
 *
 * A type that nothing writes yet is declared in the `unwritten.ts` of its folder. It has no
 * exported name, so code cannot use it by mistake. It moves to the file of its topic when it gets a
 * writer.
 *
 * @module
 */

import type { ResourceType } from "../lib/cosi/resource.ts";
import { KUBERNETES_TYPES } from "./kubernetes/catalogue.ts";
import { AccessPolicy } from "./auth/access_policy.ts";
import { OrphanedAccess } from "./auth/orphaned_access.ts";
import {
  Identity,
  IdentityLastActive,
  IdentityStatus,
  PublicKey,
  PublicKeyLastActive,
  ServiceAccountStatus,
  SignIn,
  User,
} from "./auth/accounts.ts";
import { IdentityLabelRule, SamlLabelRule } from "./auth/label_rule.ts";
import { TokenExchangeRule } from "./auth/token_exchange_rule.ts";
import { ClusterPermission, CurrentUser, Permission } from "./auth/current_user.ts";
import { UNWRITTEN_AUTH } from "./auth/unwritten.ts";
import { MachineUpgrade, MachineUpgradeStatus } from "./machine/machine_upgrade.ts";
import { DiscoveryAffiliate } from "./cluster/discovery_affiliate.ts";
import { ClusterReleaseStatus } from "./release/cluster_release_status.ts";
import { RISK_TYPES } from "./risk/catalogue.ts";
import { VERIFICATION_TYPES } from "./config/config_verification.ts";
import { AppliedPatches, ConfigRollback } from "./config/config_rollback.ts";
import { MachineRolloutStatus, ProgressDeadlineStatus, Rollout } from "./rollout/rollout.ts";
import { RolloutWatch } from "./config/rollout_watch.ts";
import { AutoRevertStatus, HealthGateFailure } from "./config/health_gate_failure.ts";
import { DeferredChangeSet, MachineReservation } from "./cluster/deferred_changes.ts";
import { ROTATION_TYPES } from "./rotation/catalogue.ts";
import { EtcdBackup } from "./backup/etcd_backups.ts";
import { MachineRestoreCheck, RestoreCheck, ServerRestore } from "./backup/restore_check.ts";
import { ENCRYPTION_TYPES } from "./encryption/catalogue.ts";
import { BACKUP_TYPES } from "./backup/catalogue.ts";
import { UNWRITTEN_BACKUP } from "./backup/unwritten.ts";
import { Cluster } from "./cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterDestroyStatus,
  ClusterStatus,
  ClusterTaint,
  OngoingTask,
} from "./cluster/cluster_statuses.ts";
import { ClusterConfigVersion, ClusterSecret, ClusterUUID } from "./cluster/cluster_identity.ts";
import {
  ClusterEndpoint,
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "./cluster/cluster_endpoint.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "./cluster/cluster_machine.ts";
import { HANDOVER_TYPES } from "./cluster/handover_catalogue.ts";
import { ControlPlaneStatus, EtcdAuditResult, EtcdRoster } from "./cluster/control_plane.ts";
import {
  EtcdDatabaseStatus,
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
} from "./cluster/etcd_database.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "./cluster/machine_set.ts";
import {
  MachineSetAllocation,
  MachineSetConfigStatus,
  MachineSetDestroyStatus,
  MachineSetSlots,
  MachineSetStatus,
} from "./cluster/machine_set_statuses.ts";
import { ClusterTemplateRecord } from "./cluster/handover.ts";
import { MAINTENANCE_TYPES } from "./maintenance/catalogue.ts";
import { UNWRITTEN_CLUSTER } from "./cluster/unwritten.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
  MachineConfigDiff,
  MachineConfigGenOption,
  MachineMaintenanceConfig,
  MachinePendingUpdate,
} from "./config/machine_config.ts";
import { ConfigPatch } from "./config/config_patch.ts";
import { ConfigSecret } from "./config/config_secret.ts";
import { MachineAssignment } from "./config/machine_assignment.ts";
import { UNWRITTEN_CONFIG } from "./config/unwritten.ts";
import {
  Config,
  ConnectionParam,
  GRPCTunnelConfig,
  MachineJoinConfig,
  ProviderJoinConfig,
  SiderolinkAPIConfig,
} from "./link/join_config.ts";
import {
  DefaultJoinToken,
  IssuedJoinToken,
  JoinToken,
  JoinTokenStatus,
  JoinTokenUsage,
  JoinTokenUse,
} from "./link/join_token.ts";
import {
  JoinRefusal,
  MachineReadmission,
  MachineRevocation,
  SharedUUID,
  StrangerRefusal,
} from "./link/admission.ts";
import {
  DetachedMachine,
  Link,
  LinkStatus,
  NodeUniqueToken,
  NodeUniqueTokenStatus,
} from "./link/link.ts";
import { ClusterSite, Site, SiteRevision, SiteSecret } from "./site/site.ts";
import { UNWRITTEN_LINK } from "./link/unwritten.ts";
import {
  Machine,
  MachineClass,
  MachineLabel,
  MachineStatus,
  MachineStatusSnapshot,
} from "./machine/machine.ts";
import {
  MachineInstallation,
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "./machine/installation.ts";
import { MaintenanceTask, MaintenanceTaskStatus } from "./machine/maintenance_task.ts";
import { MachineProblems, MachineVarUsage } from "./machine/machine_problems.ts";
import { MachineDiagnosis } from "./machine/machine_diagnosis.ts";
import { UNWRITTEN_MACHINE } from "./machine/unwritten.ts";
import {
  CloudPlatformConfig,
  InstallationMedia,
  InstallationMediaConfig,
  MetalPlatformConfig,
  Quirks,
  SBCConfig,
  TalosExtensions,
} from "./media/media.ts";
import { UNWRITTEN_MEDIA } from "./media/unwritten.ts";
import { CACHED_TYPES } from "./talos_cache/cached_types.ts";
import { NOTIFICATION_TYPES } from "./notifications/catalogue.ts";
import {
  ClusterMachineRequestStatus,
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestSet,
  MachineRequestSetStatus,
  MachineRequestStatus,
} from "./provider/machine_request.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
  InfraProviderHealthStatus,
  InfraProviderStatus,
} from "./provider/infra_provider.ts";
import { BMCConfig, InfraMachineBMCConfig } from "./provider/bmc_config.ts";
import {
  InfraMachine,
  InfraMachineConfig,
  InfraMachineRegistration,
  InfraMachineStatus,
} from "./provider/infra_machine.ts";
import { GitSource } from "./git_sources/git_source.ts";
import { GitSourceStatus } from "./git_sources/git_source_status.ts";
import {
  AcmeCertificate,
  BackendStatus,
  ChangePage,
  ClockCheckpoint,
  FeaturesConfig,
  ResolvedName,
  ServerFault,
  SysVersion,
} from "./system/server.ts";
import { Controller, Namespace, ResourceDefinition } from "./system/meta.ts";
import { ControllerWait } from "./system/controller_wait.ts";
import { UNWRITTEN_SYSTEM } from "./system/unwritten.ts";
import {
  ClusterMachineTalosVersion,
  OfferedTalosVersion,
  TalosUpgradeStatus,
  UpgradeRollout,
} from "./talos/talos_version.ts";
import {
  ExtensionsConfiguration,
  MachineExtensions,
  MachineExtensionsStatus,
  SchematicConfiguration,
} from "./talos/extensions.ts";
import { KernelArgs, KernelArgsStatus } from "./talos/kernel_args.ts";
import { TalosConfig, TalosSession, TalosSessionStatus } from "./talos/talos_session.ts";
import { STAGED_UPGRADE_TYPES } from "./staged_upgrades/catalogue.ts";
import { MachineObservation } from "./config/machine_observation.ts";
import { TalosRelease } from "./talos/talos_release.ts";
import { ClusterConfigVersionContract } from "./cluster/contract.ts";

/** All declared types, grouped by area. Cached Talos types come last. */
export const CATALOGUE: readonly ResourceType[] = [
  Cluster,
  ClusterBootstrapStatus,
  ClusterConfigVersion,
  ClusterConfigVersionContract,
  ClusterEndpoint,
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
  ClusterSecret,
  ...BACKUP_TYPES,
  ...ENCRYPTION_TYPES,
  ...RISK_TYPES,
  RestoreCheck,
  MachineRestoreCheck,
  ServerRestore,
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
  EtcdDatabaseStatus,
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
  OngoingTask,
  MachineSetAllocation,
  MachineSetSlots,
  ...VERIFICATION_TYPES,
  HealthGateFailure,
  MachineObservation,
  AppliedPatches,
  ConfigRollback,
  RolloutWatch,
  Rollout,
  MachineRolloutStatus,
  ProgressDeadlineStatus,
  AutoRevertStatus,
  ...MAINTENANCE_TYPES,
  ClusterTemplateRecord,
  DeferredChangeSet,
  MachineReservation,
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
  MachineProblems,
  MachineVarUsage,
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
  ServerFault,
  ResolvedName,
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
  TalosRelease,
  OfferedTalosVersion,
  ClusterReleaseStatus,
  MachineExtensionsStatus,
  MachineExtensions,
  KernelArgsStatus,
  KernelArgs,
  ExtensionsConfiguration,
  MachineUpgradeStatus,
  UpgradeRollout,
  TalosUpgradeStatus,
  AccessPolicy,
  OrphanedAccess,
  IdentityLabelRule,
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
  DiscoveryAffiliate,
  ...KUBERNETES_TYPES,
  ...UNWRITTEN_LINK,
  ...UNWRITTEN_MACHINE,
  ...UNWRITTEN_MEDIA,
  ...UNWRITTEN_SYSTEM,
  ...CACHED_TYPES,
];
