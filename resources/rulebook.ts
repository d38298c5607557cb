// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Registers the validation rules of all writable resource types. The rules are listed here, not in
 * the type declarations, to avoid import cycles.
 *
 * @module
 */

import type { Change, ResourceType } from "../lib/cosi/resource.ts";
import { accessPolicyRules } from "./auth/access_policy_rules.ts";
import { labelRuleRules } from "./auth/label_rule_rules.ts";
import { tokenExchangeRuleRules } from "./auth/token_exchange_rule_rules.ts";
import { checkKeys } from "./ignored_keys.ts";
import { backupRules } from "./backup/backup_rules.ts";
import { clusterRules } from "./cluster/cluster_rules.ts";
import { machineSetNodeRules, machineSetRules } from "./cluster/machine_set_rules.ts";
import { disruptionRequestRules } from "./maintenance/disruption_rules.ts";
import { nodeForceDestroyRequestRules } from "./cluster/node_force_destroy_rules.ts";
import { machineAssignmentRules } from "./config/assignment_rules.ts";
import { configPatchRequestRules, configPatchRules } from "./config/config_patch_rules.ts";
import { gitSourceRules } from "./git_sources/git_source_rules.ts";
import { manifestGroupRules } from "./kubernetes/manifest_group_rules.ts";
import { kubernetesReleaseRules } from "./kubernetes/release_rules.ts";
import { grpcTunnelConfigRules } from "./link/grpc_tunnel_config_rules.ts";
import { defaultJoinTokenRules, joinTokenRules } from "./link/join_token_rules.ts";
import { machineReadmissionRules } from "./link/machine_readmission_rules.ts";
import { machineRevocationRules, sharedUuidRules } from "./link/uuid_rules.ts";
import {
  machineClassRules,
  machineInstallDiskConfigRules,
  machineLabelRules,
} from "./machine/machine_rules.ts";
import {
  clusterMaintenanceRules,
  globalPauseRules,
  rolloutControlRules,
} from "./maintenance/maintenance_rules.ts";
import { checkNames } from "./name_rules.ts";
import { notificationRules } from "./notifications/notification_rules.ts";
import {
  machineRequestRules,
  machineRequestSetRules,
  machineRequestStatusRules,
} from "./provider/machine_request_rules.ts";
import { applyRules, type Rule, type RuleContext, type TypeRules } from "./rules.ts";
import {
  infraMachineBmcConfigRules,
  infraMachineConfigRules,
  infraMachineRules,
  infraMachineStatusRules,
} from "./provider/infra_machine_rules.ts";
import { infraProviderRules } from "./provider/infra_provider_rules.ts";
import { clusterSiteRules } from "./site/site_rules.ts";
import { riskAcknowledgementRules } from "./risk/risk_rules.ts";
import { rotationRules } from "./rotation/rotation_rules.ts";
import { stagedUpgradeRules } from "./staged_upgrades/staged_upgrade_rules.ts";
import { extensionsRules, healthCheckRules, kernelArgsRules } from "./talos/upgrade_rules.ts";
import { checkNotMoving } from "./cluster/move_rules.ts";
import { talosReleaseRules } from "./talos/release_rules.ts";
import { contractRules } from "./cluster/contract_rules.ts";
import { checkActive } from "./inactive.ts";
import type { DescMessage } from "@bufbuild/protobuf";
import { checkUnknownFields } from "./ignored_writes.ts";

const RULEBOOK: ReadonlyMap<string, TypeRules> = new Map([
  accessPolicyRules,
  ...labelRuleRules,
  tokenExchangeRuleRules,
  clusterRules,
  contractRules,
  ...backupRules,
  ...rotationRules,
  clusterMaintenanceRules,
  rolloutControlRules,
  globalPauseRules,
  clusterSiteRules,
  stagedUpgradeRules,
  ...notificationRules,
  riskAcknowledgementRules,
  machineSetRules,
  machineSetNodeRules,
  nodeForceDestroyRequestRules,
  machineAssignmentRules,
  disruptionRequestRules,
  manifestGroupRules,
  kubernetesReleaseRules,
  talosReleaseRules,
  configPatchRules,
  extensionsRules,
  kernelArgsRules,
  healthCheckRules,
  configPatchRequestRules,
  gitSourceRules,
  grpcTunnelConfigRules,
  joinTokenRules,
  defaultJoinTokenRules,
  machineReadmissionRules,
  machineRevocationRules,
  sharedUuidRules,
  machineClassRules,
  machineInstallDiskConfigRules,
  machineLabelRules,
  machineRequestRules,
  machineRequestStatusRules,
  machineRequestSetRules,
  infraProviderRules,
  infraMachineRules,
  infraMachineStatusRules,
  infraMachineConfigRules,
  infraMachineBmcConfigRules,
].map((rules) => [rules.type.type, rules]));

/**
 * Validates a change against the type's field policies and rules.
 *
 * @throws CodedError `invalidArgument` with all `form` errors, or else with all `meaning` errors.
 */
export function checkChange(
  declared: ResourceType,
  change: Change,
  context: RuleContext,
): void {
  const { type, access } = declared;
  const checkKnown: Rule<DescMessage> = (change, refuse) =>
    checkUnknownFields(declared, change, refuse);
  const { form = [], meaning = [] } = RULEBOOK.get(type) ?? {};
  const fieldPolicies = typeof access === "object" ? [access.validate] : [];
  applyRules(change, [checkNotMoving], context);
  applyRules(
    change,
    [...fieldPolicies, checkKnown, checkNames, checkKeys, checkActive, ...form],
    context,
  );
  applyRules(change, meaning, context);
}
