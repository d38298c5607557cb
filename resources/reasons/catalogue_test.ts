// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { defineReasons, SEVERITIES, type Severity } from "../../lib/base/reason.ts";
import { ClusterMaintenanceSpecSchema } from "../../proto/gen/batuta/maintenance_pb.ts";
import { findHold } from "../maintenance/hold.ts";
import { findReason, REASON_AREAS, storedReason } from "./catalogue.ts";
import { run, step } from "./advice.ts";
import { LOSSES, NO_LOSS } from "./remedy.ts";
import { adviceOf, declaredRemedies, describeRemedies, fillIn } from "./declared_remedies.ts";

const ALL = REASON_AREAS.flatMap(({ reasons }) => reasons);

/** Operators alert on the codes and their severities, so neither may change by accident. */
const CODES_BY_SEVERITY: Readonly<Record<Severity, string>> = {
  progress: `
    WaitingForRebootBaseline MachineDrained
    ActionInProgress BootstrapManifestsUnknown CARotationInProgress ChangePending
    CleanupInProgress ConfigInTryMode ControlPlaneDisconnected DeletingDependents
    DiscoveryCleanupPending DrainingCanary DrainingNode EtcdMembersUnknown EtcdRestoreInProgress
    GitSyncInProgress GitUpgradeInProgress GitWaitingForDeletion
    HealthGatePending ImagePullRetrying ImportInProgress InstallingTalos KernelArgsPending KubernetesAPINotReady
    KubernetesUpgradeInProgress MachineBeingRemoved MachineInTransition MachineNotReady
    MachineRebooting MachineSetScaling ManifestsBeingDeleted NotApplicable OrphanedNodes
    ParentBeingDeleted ProviderBeingRemoved ProvisionedMachineNotJoined Provisioning
    RemovingMachine RepairInProgress ResourcePending RetryingAfterError SharedUUIDPending
    ClusterSkipped StagedUpgradeInProgress StagedUpgradeSoaking
    TalosAPIUnreachable TalosUpgradeInProgress TargetUnreachable WaitingForBootstrap
    WaitingForDisruptionBudget WaitingForHealthChecks WaitingForVolumeDetach DisruptionCallFailed
    MachineOutOfService ShutdownPending WaitingForHook WaitingForReplicas WaitingForGracePeriod
    RebootInProgress HelmHookRunning CniChangeInTest CoreDNSNotReady
    WaitingForCanary WaitingForStateStore WaitingForProbeBaseline
    WaitingForControlPlaneHandover WaitingForDependency WaitingForDeprovisioning WaitingForEtcd
    WaitingForFinalizers WaitingForHealthBaseline WaitingForHealthyMachine WaitingForMachineData
    WaitingForProviderPowerOn WaitingForProviderWipe WaitingForProvisionedMachines
    WaitingForReconnect WaitingForRolloutSlot WaitingForUpgradeOrder WaitingToDeprovision
    SyncWaitsForDeletion WaitingToLeave WaitingForEtcdJoin EtcdDefragmenting`,
  blocked: `
    ChangeFailedOnCanary PatchHeld AllClustersPaused RolloutPaused
    KubernetesAPIDown
    BootstrapMachineNotReady BootstrapManifestsOutOfSync CARotationBlocked ClusterLocked
    ClusterPaused DrainBlockedByPDB EtcdMemberWithoutMachine EtcdQuorumAtRisk
    EtcdRestoredWithoutMachines
    EtcdRestoreWaitingForMachines EvictionRefused HardwareChanged KubernetesUpgradeBlocked
    GitFetchFailed GitHeldAfterRestore GitSyncInterrupted
    LastHealthyApiServer MachineDisconnected MachineLocked MachineNotAccepted MachineNotJoined
    MachinePoweredOff ManifestsDryRun ManifestsReleased NodeTokenLost NotEnoughMachines OutsideMaintenanceWindow
    ProviderDisconnected ProviderError ProviderMachineCordoned ProviderNeverConnected
    ClusterManagedElsewhere StagedUpgradeAborted StagedUpgradePaused StagedUpgradeWaitsForCluster
    StagedChangeStopped
    StagedUpgradeNotPlanned NotificationDeliveryFailed NotificationTargetInvalid
    EarlierUpgradeUnfinished ManifestsLeftToApply
    DisruptionBudgetExhausted HealthCheckFailed CordonUnknown WorkloadDown
    EtcdMemberUnhealthy EtcdDiskTooFull EtcdDefragmentationFailed
    DisabledAddonsRunning PodsPredateCA
    RemovalBlocked RepairBlocked RolloutStopped UpgradeCheckFailed UpgradeWaitsForMachine
    UpgradeWaitsForOtherOperation WaitingForRestoreCheck`,
  actionRequired: `
    MembersNotReadopted InstallationNotConfirmed EtcdNotFoundAfterRestore
    NodeUnreachable EtcdUnavailable EtcdMemberDown EtcdNotRedundant StorageDegraded OtherSecrets
    FileWithoutNode InstallerImage EtcdVersionChanges EtcdRestarts UnknownFlag NodeLosesNetwork UpgradeFirst
    MachineKeepsRestarting ConnectionUnstable NodeRenamed
    NodePressure TalosDiagnostic VolumeFailed BootWaitsForService VarFillingUp
    EtcdPeerAddressChanged TalosVersionDiffers ControlPlaneOnDHCP InstallImagePinned
    PatchFailedBefore PatchRolledBack RollbackProposed RollbackDidNotHeal PatchSuspected MachineSetOversized
    UpgradeSuspected HookFailed ReplicaNotReady ProgressDeadlineExceeded
    AddressPoolExhausted HelmHookFailed MachineVariableMissing OverlayChanged
    CustomInstallerReplaced ImageArgumentsIgnored ImageLosesArguments ImageLosesExtensions
    CommandLineTooLong JoinCaMissing MachineCannotRejoin MachineInUnknownCluster
    RemovalWasCanceled
    ImageLosesOverlay JoinUrlNotServed SecureBootSignerChanged UnrequestedDowngrade
    BackupLocationUnavailable ConfigLost ConfigRollbackOverdue
    DiskEncryptionUnsafe DiskKeyRefused
    StateNotWritable AuditLogNotWritable DiskSpaceLow ServerOverloaded
    DrainTimedOut DrainUsesBudget ChangeBreaksWorkload RebootStalled DuplicateHostname
    DuplicateUUID EtcdBackupFailed EtcdBackupScheduleDisabled EtcdDataLost EtcdDowngradeFailed
    EtcdRestoreConflict ForeignFinalizer HardwareMismatch HealthGateFailed ImportChangesMachines InstallationFailed
    GitAccessDenied GitAccountMissing GitChangeReverted GitChangesRefused GitCommitInvalid GitConfirmationRequired GitUpgradeReverted
    GitHostKeyChanged GitLimitExceeded GitOwnershipConflict GitSecretMissing
    GitRiskNotAcknowledged GitSourceSuspended GitUpgradeIncomplete GitUpgradeStopped ManifestDataLoss SecretNotFound
    InstallationIncomplete InstallationNeedsReboot ConfigReturnsAfterReset InstallerPullFailed InvalidConfig InvalidConfigPatch JoinTokenInvalid JoinTokenNoLongerValid
    KubernetesUpgradeFailed WorkerPortUnavailable LoadBalancerPortsExhausted MachineCredentialsMismatch
    ChangeUntested CniChangeFailed ConfigBeforeUpgrade CNIMissing CNIFailing NetworkMisconfigured
    MachineCopied MachineReturned
    MachineNotUpgraded MachineRevoked MachineSetConfigErrors MachineUnhealthy ManifestsFailed
    NoControlPlane NoInstallDisk NodeTokenMismatch ParentNotFound ProviderDoesNotOwnMachine
    ProviderLacksJoinCa
    ProviderNotFound ReconcileStopped RemovalTimedOut RepairAbandoned RepeatedFailure
    RequestRejected ResourceNotFound SchematicUnavailable TalosUpgradeFailed TalosUpgradeStalled
    ClusterDiffersAfterRestore
    ClusterNeedsDecision StagedChangeFailed StagedUpgradeNeedsApproval
    ClusterUnhealthyAfterUpgrade ClusterUpgradeFailed NoUpgradePath StagedUpgradeStopped
    TalosVersionNotOffered TargetStillUnreachable TooManyExposedServices UpgradeNotPossible
    FirewallBlocksServer AddressNotUnique AddressStillListed ExtensionConfigRemoved VolumeRemoved
    ApplyUnfinished IdentityChanged ManagedByServer MixedVersions NodeUnverified TalosApiCutOff
    HostnameNotUnique NoMatchingAddress NodeIdentityChanged NodeMetadataConflict TaintEvictsPods
    TaintNotInEffect TalosBehaviorChanges PodRestartStalled UnknownConfigDocument TalosNewerThanServer
    FirewallBlocksCluster ImmutableSettingChanged UnusableConfigValue VolumeLockout InstallDiskHasData
    WireGuardKeyRevoked ConfigDrift EndpointUnreachable VirtualIpWithoutLink BootableDiskRemains
    BackupLocationMissing BackupOnStateDisk CredentialExpiring DeletionProtected DeletionProtectionOff
    EtcdBackupOutdated EvenControlPlaneCount NotificationTargetMissing
    RecommendedSettingOff SelectorTakenLiterally ServerBackupFailed ServerBackupOutdated VersionUnsupported
    SettingIgnored SettingRemoved QuorumInOneDomain
    WorkersDependOnServer KubePrismOff ControlPlaneListOutdated BootWaitsForTime DiskNeedsServer
    EndpointIsOneControlPlane EndpointLacksControlPlanes EndpointNotVerified RunningConfigUnknown
    PodMTULowered HostFirewallEnabled UpgradeToolRunning AutoscalerRunning
    GitOpsToolRunning SurveyIncomplete
    EndpointRemoved CoreDNSOnOneNode AccessInherited AccessOrphaned ResourceIgnored JoinHandshakeFailed
    EtcdQuorumLost EtcdNoSpace EtcdCorrupt EtcdNearQuota
    WorkloadWithoutRoom FirewallBlocksWorkload HealthCheckIneffective
    ServerClockSkew WireGuardUnreachable ServerNameNotResolved ServerCertificateExpired
    SiteUnreachable ClusterUnreachable SyncRefused CoreDNSUnavailable
    DiskKeyNotStored ImagesNeedServer ClockUnconfirmed`,
};

Deno.test("every code keeps its severity", () => {
  for (const severity of SEVERITIES) {
    const codes = ALL.filter((reason) => reason.severity === severity).map(({ code }) => code);
    deepStrictEqual(codes.sort(), CODES_BY_SEVERITY[severity].trim().split(/\s+/).sort());
  }
});

Deno.test("the remedies of a code that requires action are instructions", () => {
  for (const { code } of ALL.filter(({ severity }) => severity === "actionRequired")) {
    ok(declaredRemedies(code).length > 0, code);
    for (const { description } of declaredRemedies(code)) {
      doesNotMatch(description, /^(?:Batuta|Wait|No|The)\b/, code);
    }
  }
});

Deno.test("a code that requires action and has no remedy, or no loss, is a type error", () => {
  const declared = { severity: "actionRequired", message: "m", description: "D." } as const;
  // @ts-expect-error The remedies are missing.
  defineReasons({ Missing: declared });
  // @ts-expect-error The list is empty.
  defineReasons({ Empty: { ...declared, remedies: [] } });
  // @ts-expect-error A text has no loss.
  defineReasons({ Text: { ...declared, remedies: ["Do it."] } });
  // @ts-expect-error The loss is missing.
  defineReasons({ Lossless: { ...declared, remedies: [{ description: "Do it." }] } });
  strictEqual(
    defineReasons({ Fine: { ...declared, remedies: [step("Do it.", NO_LOSS)] } }).Fine().code,
    "Fine",
  );
});

Deno.test("a risk that only warns offers no approval", () => {
  doesNotMatch(adviceOf("BootableDiskRemains"), /Approve/);
});

Deno.test("a certificate has the same remedies before and after it expires", () => {
  const before = declaredRemedies("CredentialExpiring").filter(({ when }) =>
    when === "tls_certificate"
  );
  deepStrictEqual(
    before.map(({ description }) => description),
    describeRemedies("ServerCertificateExpired"),
  );
});

Deno.test("a command gets quoted values, and is left out if one is missing", () => {
  const declared = run("Resume.", "batuta ctl rollout resume <cluster>/config", NO_LOSS);
  const { action, args, command } = fillIn(declared, { cluster: "a b;$&" });
  deepStrictEqual([action, args], ["command", ["rollout", "resume", "a b;$&/config"]]);
  strictEqual(command, "batuta ctl rollout resume 'a b;$&/config'");
  const without = fillIn(declared, { cluster: "" });
  deepStrictEqual([without.action, without.args, without.command], ["manual", [], ""]);
});

Deno.test("the note of a pause does not change its severity", () => {
  const pause = { reason: "Cannot reboot during the audit" };
  deepStrictEqual(
    findHold({ maintenance: create(ClusterMaintenanceSpecSchema, { pause }) }, "request", {
      nowMs: 0,
    })?.blocker,
    {
      code: "ClusterPaused",
      severity: "blocked",
      message: "the cluster is paused: Cannot reboot during the audit",
    },
  );
});

Deno.test("every code is declared once and is documented", () => {
  for (const definition of ALL) {
    const { code, description } = definition;
    ok(findReason(code) === definition, `${code} is declared twice`);
    match(code, /^[A-Z][A-Za-z]+$/);
    for (const sentence of [description, adviceOf(code)]) match(sentence, /\.$/, code);
    const remedies = declaredRemedies(code);
    for (const { command = "", loss } of remedies) {
      ok(LOSSES.includes(loss.loss) && loss.loses !== "", code);
      doesNotMatch(
        command,
        /<(?!(?:machine|name|cluster|configpatch|rollout|upgrade)>)|["']/,
        code,
      );
    }
    const fallback = remedies.findIndex(({ isFallback }) => isFallback);
    ok(fallback < 0 || fallback > remedies.findLastIndex(({ advisor }) => advisor), code);
  }
});

Deno.test("a stored reason without a known code means progress", () => {
  for (const code of ["", "FromANewerVersion"]) {
    strictEqual(storedReason(code, "Cannot do it, needs a person").severity, "progress");
  }
});

/** The machines that these codes describe have never run in a cluster, or a user offers them. */
const MAY_ADVISE_ERASING = ["InstallationIncomplete", "MachineNotAccepted"];

Deno.test("no advice is to erase a machine that may hold etcd or data", () => {
  const erasing =
    /(?:^|[,.:;] |\b(?:or|and|then) )(?:reset|wipe|erase|reinstall|format)\b|\b(?:talosctl reset|machine wipe)\b|--wipe/i;
  const found = ALL.filter(({ code }) =>
    declaredRemedies(code).some(({ description, command = "" }) =>
      erasing.test(`${description} ${command}`)
    )
  );
  deepStrictEqual(found.map(({ code }) => code).sort(), MAY_ADVISE_ERASING);
});
