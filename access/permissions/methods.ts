// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The role required for each gRPC method and HTTP path of the API port. Anything not listed is
 * refused.
 *
 * @module
 */

import type { Role } from "../../resources/auth/roles.ts";

/**
 * The requirement for a caller: no authentication, or an account with a role. With "None" any
 * account passes, and the handler authorizes the resources, cluster or machine in the request.
 */
export type AccessRequirement = "nothing" | Role;

/** The requirement for each method of a service, or one requirement for all its methods. */
const SERVICES: Readonly<
  Record<string, Readonly<Record<string, AccessRequirement>> | AccessRequirement>
> = {
  "batuta.AddressService": "Admin",
  "batuta.BundleService": "Reader",
  "batuta.ChangeSetService": "None",
  "batuta.ClusterExportService": "Admin",
  "batuta.ClusterMoveService": "Admin",
  "batuta.GitSourceService": {
    Add: "Admin",
    List: "Admin",
    Plan: "Admin",
    PlanRevision: "None",
    Remove: "Admin",
    Suspend: "Admin",
    Sync: "Admin",
  },
  "batuta.HistoryService": "None",
  "cosi.resource.State": "None",
  "batuta.DiskEncryptionService": "Admin",
  "batuta.KubernetesTokenService": "None",
  "batuta.MachineOperationService": "None",
  "batuta.NotificationService": "Admin",
  "batuta.SecretService": "None",
  "batuta.StagedUpgradeService": "None",
  "batuta.TokenService": { Create: "Admin", List: "Admin", Revoke: "None", Exchange: "nothing" },
  "batuta.TrialService": "None",
  "batuta.WorkloadService": "None",
  "batuta.view.v1.ListService": "None",
  "batuta.view.v1.NameService": "None",
  "batuta.view.v1.ViewService": "None",
  "batuta.view.v1.PreviewService": "None",
  "auth.AuthService": {
    RegisterPublicKey: "nothing",
    AwaitPublicKeyConfirmation: "nothing",
    ConfirmPublicKey: "nothing",
    RevokePublicKey: "None",
  },
  "batuta.SignInService": { AwaitKey: "nothing", CreateLink: "Admin" },
  "management.ManagementService": {
    CreateJoinToken: "Operator",
    CreateSchematic: "Operator",
    CreateSchematicFromRaw: "Operator",
    CreateServiceAccount: "Admin",
    CreateUser: "Admin",
    DestroyServiceAccount: "Admin",
    DestroyUser: "Admin",
    GetBootAssetURL: "Operator",
    GetInstallationMediaURL: "Operator",
    GetMachineJoinConfig: "Operator",
    GetSupportBundle: "None",
    Kubeconfig: "None",
    KubernetesSyncManifests: "None",
    KubernetesUpgradePreChecks: "None",
    ListServiceAccounts: "Admin",
    ListUsers: "Admin",
    MachineLogs: "None",
    MachinePowerOff: "None",
    MachinePowerOn: "None",
    MaintenanceLifecycle: "Operator",
    MaintenanceUpgrade: "Operator",
    Omniconfig: "None",
    ReadAuditLog: "Auditor",
    RenewServiceAccount: "Admin",
    RevokeServiceAccountKey: "Admin",
    ResetNodeUniqueToken: "Operator",
    Talosconfig: "None",
    UpdateUser: "Admin",
    ValidateConfig: "None",
    ValidateJSONSchema: "Reader",
  },
};

/** The packages of the Talos API. The proxy checks the caller's role on the machine's cluster. */
const TALOS_SERVICE = /^(?:machine|storage|cluster|inspect|time)\./;

/** HTTP paths by their first segment. Paths with "nothing" do their own authentication. */
const PAGES: Readonly<Record<string, AccessRequirement>> = {
  "": "nothing",
  healthz: "nothing",
  readyz: "nothing",
  metrics: "Reader",
  auth: "nothing",
  oidc: "nothing",
  saml: "nothing",
  source: "nothing",
  ui: "nothing",
  webhooks: "nothing",
};

/** The methods that infrastructure providers may call, whatever role other callers need. */
const PROVIDER_METHODS =
  /^\/cosi\.resource\.State\/|\.ManagementService\/(?:CreateSchematicFromRaw|Get\w+URL)$/;

/**
 * The methods that are served when authentication is disabled and other hosts can reach the port.
 */
const WITHOUT_ACCOUNTS =
  /^\/(?:cosi\.resource\.State|batuta\.(?:Trial|ChangeSet)Service)\/|\.ManagementService\/(?:CreateSchematicFromRaw|Get\w+URL|MachineLogs)$/;

/** Operations that only write the state, which such a port also serves. */
const STATE_OPERATIONS =
  /^\/batuta\.MachineOperationService\/(?:Lock|Unlock|Replace|CancelReplacement|Wipe|Release|Readopt)$/;

/** These answer from the caller's own reads of the state, so whoever may read it may call them. */
const STATE_READS = /^\/batuta\.view\.v1\.(?:List|Name)Service\//;

function own<T>(table: Readonly<Record<string, T>>, key: string): T | undefined {
  return Object.hasOwn(table, key) ? table[key] : undefined;
}

/** The requirement for the gRPC method at a path. */
export function methodRequirement(path: string): AccessRequirement | undefined {
  const [, service = "", method = ""] = path.split("/");
  if (TALOS_SERVICE.test(service)) return "None";
  const needs = own(SERVICES, service.replace("batuta.management.v1.", "management."));
  return typeof needs === "object" ? own(needs, method) : needs;
}

/** The requirement for an HTTP path. */
export function pageRequirement(path: string): AccessRequirement | undefined {
  return own(PAGES, path.split(/[/?]/)[1] ?? "");
}

/** Whether infrastructure providers may call the method. */
export function isProviderMethod(path: string): boolean {
  return PROVIDER_METHODS.test(path) || STATE_READS.test(path);
}

/** Whether clients on other hosts may call the method when authentication is disabled. */
export function isServedUnauthenticated(path: string): boolean {
  return WITHOUT_ACCOUNTS.test(path) || STATE_OPERATIONS.test(path) || STATE_READS.test(path);
}
