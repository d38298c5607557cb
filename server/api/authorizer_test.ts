// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import type { AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import type { Ref, ResourceType } from "../../lib/cosi/resource.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { createAuthorizer } from "./authorizer.ts";
import { ANYBODY } from "./testing.ts";

const READS: readonly AccessVerb[] = ["get", "list", "watch"];
const WRITES: readonly AccessVerb[] = ["create", "update", "teardown", "destroy"];

/** The types that no caller may read: the secrets of the server, clusters and machines. */
const HIDDEN = [
  "AcmeCertificates.batuta.altlinux.org",
  "BackupDatas.omni.sidero.dev",
  "ChangePages.batuta.altlinux.org",
  "ClockCheckpoints.batuta.altlinux.org",
  "ClusterAffiliates.batuta.altlinux.org",
  "ClusterMachineConfigs.omni.sidero.dev",
  "ClusterMachineEncryptionKeys.omni.sidero.dev",
  "ClusterMachineSecrets.omni.sidero.dev",
  "ClusterSecrets.omni.sidero.dev",
  "ConfigSecrets.batuta.altlinux.org",
  "Configs.omni.sidero.dev",
  "DeletedDiskKeys.batuta.altlinux.org",
  "DiscoveryAffiliates.batuta.altlinux.org",
  "EtcdBackupEncryptions.omni.sidero.dev",
  "EtcdBackupKeys.batuta.altlinux.org",
  "ExtensionStatuses.runtime.talos.dev",
  "ImportedClusterSecrets.omni.sidero.dev",
  "IssuedJoinTokens.batuta.altlinux.org",
  "JoinTokenUses.batuta.altlinux.org",
  "KMSRootKeys.batuta.altlinux.org",
  "KernelCmdlines.runtime.talos.dev",
  "Kubeconfigs.omni.sidero.dev",
  "KubernetesResources.omni.sidero.dev",
  "KubernetesTokens.batuta.altlinux.org",
  "MachineConfigs.config.talos.dev",
  "MachineJoinConfigs.omni.sidero.dev",
  "NodeUniqueTokens.omni.sidero.dev",
  "NotificationAlerts.batuta.altlinux.org",
  "NotificationMessages.batuta.altlinux.org",
  "PendingRemovals.batuta.altlinux.org",
  "PreservedBackups.batuta.altlinux.org",
  "ReleasedDisks.batuta.altlinux.org",
  "ResolvedNames.batuta.altlinux.org",
  "SecretRotations.omni.sidero.dev",
  "SignIns.batuta.altlinux.org",
  "SiteSecrets.batuta.altlinux.org",
  "StagedManifestSyncs.batuta.altlinux.org",
  "StagedStops.batuta.altlinux.org",
  "StagedUpgradeCommands.batuta.altlinux.org",
  "StagedWrites.batuta.altlinux.org",
  "TalosConfigs.omni.sidero.dev",
];

/** The types that clients write: those of users, and those in which providers report. */
const WRITABLE = [
  "AccessPolicies.omni.sidero.dev",
  "ClusterConfigVersionContracts.omni.sidero.dev",
  "ClusterMaintenances.batuta.altlinux.org",
  "ClusterRolloutControls.batuta.altlinux.org",
  "ClusterSites.batuta.altlinux.org",
  "ClusterTemplateRecords.batuta.altlinux.org",
  "Clusters.omni.sidero.dev",
  "ConfigPatchRequests.omni.sidero.dev",
  "ConfigPatches.omni.sidero.dev",
  "DefaultJoinTokens.omni.sidero.dev",
  "DeferredChangeSets.batuta.altlinux.org",
  "DisruptionRequests.batuta.altlinux.org",
  "EtcdBackupS3Configs.omni.sidero.dev",
  "EtcdDefragmentations.batuta.altlinux.org",
  "EtcdManualBackups.omni.sidero.dev",
  "EtcdRecoveries.batuta.altlinux.org",
  "ExtensionsConfigurations.omni.sidero.dev",
  "GRPCTunnelConfigs.omni.sidero.dev",
  "GitSources.batuta.altlinux.org",
  "GlobalPauses.batuta.altlinux.org",
  "IdentityLabelRules.omni.sidero.dev",
  "InfraMachineBMCConfigs.omni.sidero.dev",
  "InfraMachineConfigs.omni.sidero.dev",
  "InfraMachineStatuses.omni.sidero.dev",
  "InfraMachines.omni.sidero.dev",
  "InfraProviderHealthStatuses.omni.sidero.dev",
  "InfraProviderStatuses.omni.sidero.dev",
  "InfraProviders.omni.sidero.dev",
  "InstallationMediaConfigs.omni.sidero.dev",
  "JoinTokens.omni.sidero.dev",
  "KernelArgs.omni.sidero.dev",
  "KubernetesHealthChecks.omni.sidero.dev",
  "KubernetesManifestGroups.omni.sidero.dev",
  "KubernetesReleases.batuta.altlinux.org",
  "MachineAssignments.batuta.altlinux.org",
  "MachineClasses.omni.sidero.dev",
  "MachineInstallDiskConfigs.omni.sidero.dev",
  "MachineLabels.omni.sidero.dev",
  "MachineReadmissions.batuta.altlinux.org",
  "MachineRequestSets.omni.sidero.dev",
  "MachineRequestStatuses.omni.sidero.dev",
  "MachineRequests.omni.sidero.dev",
  "MachineRevocations.batuta.altlinux.org",
  "MachineSetNodes.omni.sidero.dev",
  "MachineSets.omni.sidero.dev",
  "NodeForceDestroyRequests.omni.sidero.dev",
  "NotificationSilences.batuta.altlinux.org",
  "NotificationTargets.batuta.altlinux.org",
  "RiskAcknowledgements.batuta.altlinux.org",
  "RotateKubernetesCAs.omni.sidero.dev",
  "RotateTalosCAs.omni.sidero.dev",
  "SAMLLabelRules.omni.sidero.dev",
  "ServerBackupRequests.batuta.altlinux.org",
  "SharedUUIDs.batuta.altlinux.org",
  "StagedUpgradeConfigs.batuta.altlinux.org",
  "TalosReleases.batuta.altlinux.org",
  "TokenExchangeRules.batuta.altlinux.org",
];

/** The documented read-only types, in addition to all controller outputs. */
const READ_ONLY = [
  "BackendStatuses.batuta.altlinux.org",
  "ConnectionParams.omni.sidero.dev",
  "ControllerWaits.batuta.altlinux.org",
  "Controllers.batuta.altlinux.org",
  "FeaturesConfigs.omni.sidero.dev",
  "InfraMachineRegistrations.omni.sidero.dev",
  "LinkStatuses.omni.sidero.dev",
  "Links.omni.sidero.dev",
  "LoadBalancerStatuses.omni.sidero.dev",
  "RiskPolicies.batuta.altlinux.org",
  "MachineStatusSnapshots.omni.sidero.dev",
  "MachineStatuses.omni.sidero.dev",
  "Machines.omni.sidero.dev",
  "Namespaces.meta.cosi.dev",
  "NodeUniqueTokenStatuses.omni.sidero.dev",
  "ProviderJoinConfigs.omni.sidero.dev",
  "ResourceDefinitions.meta.cosi.dev",
  "SiderolinkAPIConfigs.omni.sidero.dev",
  "SysVersions.system.sidero.dev",
];

/** The types that clients may delete but not write. */
const REMOVABLE = [
  "Links.omni.sidero.dev",
  "Machines.omni.sidero.dev",
  "NodeUniqueTokens.omni.sidero.dev",
  "PublicKeys.omni.sidero.dev",
];

const authorizer = createAuthorizer(CATALOGUE);

function isAllowed(verb: AccessVerb, ref: Ref): boolean {
  try {
    authorizer.allow(ANYBODY, verb, ref);
    return true;
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    strictEqual(error.code, "permissionDenied");
    strictEqual(error.message.includes("not available over the API"), true, error.message);
    return false;
  }
}

function refOf(type: ResourceType): Ref {
  return { namespace: type.namespace, type: type.type, id: "a" };
}

Deno.test("createAuthorizer() authorizes every verb of every type as listed", () => {
  const hidden = CATALOGUE.filter(({ access }) => access === "hidden").map(({ type }) => type);
  deepStrictEqual(hidden.toSorted(), HIDDEN);
  const writable = CATALOGUE.filter(({ access }) => typeof access === "object")
    .map(({ type }) => type);
  deepStrictEqual(writable.toSorted(), WRITABLE);
  for (const type of CATALOGUE) {
    const ref = refOf(type);
    const expectRead = !HIDDEN.includes(type.type);
    const expectWrite = WRITABLE.includes(type.type);
    for (const verb of READS) strictEqual(isAllowed(verb, ref), expectRead, `${verb} ${ref.type}`);
    for (const verb of WRITES) {
      const isRemoval = REMOVABLE.includes(type.type) && ["teardown", "destroy"].includes(verb);
      const isImport = type.type === "ImportedClusterSecrets.omni.sidero.dev" && verb !== "update";
      const isExpected = expectWrite || isRemoval || isImport;
      strictEqual(isAllowed(verb, ref), isExpected, `${verb} ${ref.type}`);
    }
  }
});

Deno.test("createAuthorizer() allows reading the listed read-only types", () => {
  const types = new Map(CATALOGUE.map((type) => [type.type, type]));
  for (const name of READ_ONLY) strictEqual(types.get(name)?.access, "readOnly", name);
});

Deno.test("createAuthorizer() allows clients to use undeclared types", () => {
  const ref = { namespace: "infra-provider:x", type: "M.x.infraprovider.sidero.dev", id: "a" };
  for (const verb of [...READS, ...WRITES]) strictEqual(isAllowed(verb, ref), true, verb);
});

Deno.test("createAuthorizer() refuses writes to mirrored resources and definitions of any type", () => {
  for (const namespace of ["talos-mirror", "talos-mirror-types", "meta"]) {
    const ref = { namespace, type: "Anything.example.org", id: "a" };
    for (const verb of READS) strictEqual(isAllowed(verb, ref), true, `${verb} ${namespace}`);
    for (const verb of WRITES) strictEqual(isAllowed(verb, ref), false, `${verb} ${namespace}`);
  }
});

Deno.test("createAuthorizer() hides a type in every namespace", () => {
  const ref = { namespace: "elsewhere", type: "KernelCmdlines.runtime.talos.dev", id: "a" };
  for (const verb of [...READS, ...WRITES]) strictEqual(isAllowed(verb, ref), false, verb);
});
