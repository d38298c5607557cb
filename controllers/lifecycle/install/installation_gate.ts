// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Delays a machine's first configuration until Talos is installed, and retries it after a failed
 * installation.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { derived, type Found, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { MachineInstallation } from "../../../resources/machine/installation.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { RECHECK_MS } from "../../safety/risk/image_change.ts";
import { isTooOld } from "../upgrade/fitness.ts";
import { type ConfigAction, type ConfigStatusFacts, kept } from "../config_facts.ts";
import {
  installationFailure,
  needsInstallCall,
  systemDiskOf,
  wasConfigured,
} from "../../config/install/installation_plan.ts";
import {
  installationHoldOf,
  MachineRestoreCheck,
} from "../../../resources/backup/restore_check.ts";

/** Why a restored server does not install a machine, or give it its first configuration. */
export const RESTORED_INSTALL_HOLD = derived(
  { check: one(MachineRestoreCheck) },
  ({ check }, { metadata }) => check && installationHoldOf(check.spec, metadata),
);

/** The installation state, in addition to the inputs of the configuration. */
export interface GateFacts extends ConfigStatusFacts {
  readonly installation: Resource<typeof MachineInstallation> | undefined;
  readonly contract?: Found<typeof ClusterConfigVersion>;
  /** Set if the machine must not get a configuration that encrypts its disks. */
  readonly encryptionRisk?: Reason | undefined;
  /** Set if the install disk or the installer image holds the installation back. */
  readonly installHold?: Reason | undefined;
  readonly restoredInstallHold?: Reason | undefined;
  readonly installPause?: Reason | undefined;
  /** Set for a new control plane while another one is joining etcd. */
  readonly etcdJoinWait?: Reason | undefined;
}

type ConfigPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/**
 * Wraps `planApply`: a machine waits until Talos is installed, and a machine whose installation
 * failed is treated as unconfigured.
 */
export function planInstalled<F extends GateFacts>(
  machine: Resource<typeof ClusterMachine>,
  facts: F,
  planApply: (machine: Resource<typeof ClusterMachine>, facts: F) => ConfigPlan,
): ConfigPlan {
  const { current, boot, installation } = facts;
  const { stage } = facts;
  const isNew = !wasConfigured(current) && stage !== undefined &&
    stage !== Stage.MACHINE_STAGE_RUNNING;
  if (stage !== Stage.MACHINE_STAGE_MAINTENANCE && !isNew) return planApply(machine, facts);
  const pause = (reason: Reason) =>
    current === undefined ? wait(reason) : { ...kept(machine, current), waiting: reason };
  const isAppliedNow = current?.spec.appliedInBoot === boot;
  if (facts.installHold !== undefined && !isAppliedNow && !installation?.spec.systemDisk) {
    return { ...pause(facts.installHold), retryAfterMs: RECHECK_MS };
  }
  const hasLostDisk = wasConfigured(current) && Boolean(installation?.spec.systemDisk);
  const needsSystem = needsInstallCall(facts.status, facts.contract?.spec.version ?? "") &&
    systemDiskOf(facts.status) === "" && !hasLostDisk;
  if (installation?.spec.installingInBoot || needsSystem) {
    const failure = installation && installationFailure(installation.spec);
    return pause(failure ?? UpgradeReason.InstallingTalos("Talos is being installed"));
  }
  if (current === undefined && isTooOld(facts.status, facts.contract)) {
    return wait(
      UpgradeReason.InstallingTalos(
        "upgrading the machine first: its Talos version is too old for the cluster's configuration",
      ),
    );
  }
  const hasFailed = wasConfigured(current) && !isAppliedNow &&
    installation?.spec.systemDisk === "" && systemDiskOf(facts.status) === "";
  const isFirst = hasFailed
    ? installation.spec.retryInBoot === boot
    : !current?.spec.clusterMachineConfigSha256;
  if (isFirst && facts.encryptionRisk !== undefined) {
    // The inputs of the risk trigger no reconcile, and the node token is written within moments.
    const retryAfterMs = facts.encryptionRisk.severity === "actionRequired" ? 10_000 : 500;
    return { ...pause(facts.encryptionRisk), retryAfterMs };
  }
  if (isFirst && facts.etcdJoinWait !== undefined) {
    // The other control planes trigger no reconcile of this machine.
    return { ...pause(facts.etcdJoinWait), retryAfterMs: 1_000 };
  }
  if (!hasFailed) return planApply(machine, facts);
  return installation.spec.retryInBoot === boot
    ? planApply(machine, { ...facts, current: undefined })
    : pause(
      UpgradeReason.InstallationFailed(installation.spec.error || "the machine reported no error"),
    );
}
