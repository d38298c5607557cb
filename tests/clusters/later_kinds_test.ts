// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/** Checks the Talos kinds that are copied on request against the inputs that controllers declare. */

import { deepStrictEqual } from "node:assert/strict";
import { TalosSecurityState } from "../../resources/talos_cache/runtime.ts";
import { declareControllers } from "../../scripts/declared_controllers.ts";
import { ON_REQUEST } from "../../server/sessions/kinds.ts";

// A new reader must need only what `server/sessions/kinds.ts` keeps without a request.
Deno.test("only the known controllers read lists that are filtered or copied on request", () => {
  const readers = declareControllers().flatMap(({ name, mapped }) =>
    mapped.map(({ type }) => type.type)
      .filter((type) => ON_REQUEST.has(type) && type !== TalosSecurityState.type)
      .map((type) => `${name} ${type.split(".")[0]}`)
  );
  const ofInventory = [
    "config.ClusterMachineConfigController",
    "config.ClusterMachineConfigStatusController",
    "config.MachineInstallationController",
    "config.SchematicConfigurationController",
    "incident.AppliedPatchesController",
    "incident.ConfigRollbackController",
    "machine.MachineStatusController",
    "rollout.MachineRolloutStatusController",
    "upgrade.MachineUpgradeController",
    "upgrade.MaintenanceTaskController",
    "upgrade.StagedUpgradeController",
  ].flatMap((name) => [`${name} BlockDevices`, `${name} DiscoveredVolumes`]);
  // The risk check asks only which addresses come from DHCP.
  const ofRisks = [
    "config.ClusterMachineConfigStatusController",
    "incident.ConfigRollbackController",
    "risk.ClusterRiskStatusController",
    "verification.ConfigVerificationController",
  ].map((name) => `${name} AddressSpecs`);
  deepStrictEqual(
    readers.sort(),
    [
      ...ofInventory,
      ...ofRisks,
      "config.ClusterMachineConfigStatusController LinkStatuses",
      "incident.ConfigRollbackController LinkStatuses",
      "cluster.ClusterMachineIdentityController NodeAddresses",
      "etcd.EtcdRosterController NodeAddresses",
      "incident.MachineProblemsController NodeAddresses",
      "link.NodeTokenController LinkStatuses",
      "machine.MachineStatusController NodeAddresses",
      "machine.MachineStatusController AddressStatuses",
      "machine.MachineStatusController LinkStatuses",
      "machine.MachineStatusController RouteStatuses",
      "risk.ClusterRiskStatusController LinkStatuses",
      "incident.MachineProblemsController VolumeStatuses",
      "verification.ConfigVerificationController LinkStatuses",
    ].sort(),
  );
});
