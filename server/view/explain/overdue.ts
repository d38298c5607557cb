// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the wait that has made an operation exceed its progress deadline. @module */

import { codesOf } from "../../../lib/base/reason.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { ResourceReason } from "../../../resources/reasons/resource.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import type { Cause } from "./explanation.ts";

const CAN_STALL = codesOf(
  ...[
    ClusterReason,
    ConfigReason,
    DisruptionReason,
    EtcdReason,
    MachineReason,
    OperationReason,
    ProviderReason,
    RemovalReason,
    RiskReason,
    RolloutReason,
    ServerReason,
    UpgradeReason,
  ].flatMap((group) => Object.values<{ code: string }>(group)),
  BackupReason.EtcdRestoreInProgress,
  BackupReason.EtcdRestoredWithoutMachines,
  BackupReason.EtcdRestoreWaitingForMachines,
  KubernetesReason.BootstrapManifestsUnknown,
  ResourceReason.ForeignFinalizer,
);

/** These stop nothing, only wait for another machine, or hold another operation. */
const NO_CAUSE = codesOf(
  RolloutReason.ProgressDeadlineExceeded,
  RolloutReason.PatchSuspected,
  RolloutReason.UpgradeSuspected,
  EtcdReason.EtcdNearQuota,
  OperationReason.PodsPredateCA,
  MachineReason.ChangePending,
  OperationReason.MachineSetScaling,
  OperationReason.WaitingToLeave,
  RolloutReason.WaitingForCanary,
  RolloutReason.WaitingForRolloutSlot,
  UpgradeReason.WaitingForUpgradeOrder,
  RolloutReason.RolloutPaused,
  RolloutReason.MachineLocked,
  RolloutReason.OutsideMaintenanceWindow,
);

/** Whether a finding or a problem reports an exceeded progress deadline. */
export function isOverdue({ code }: { readonly code: string }): boolean {
  return code === RolloutReason.ProgressDeadlineExceeded.code;
}

/**
 * The most urgent finding of a machine that the operation waits for, or of the whole cluster. A
 * fault of another machine counts only if those have no fault, and the awaited ones no wait.
 */
export function findStall(overdue: Cause, ofCluster: readonly Cause[]): Cause | undefined {
  const awaited = new Set(overdue.named?.map(({ id }) => id));
  const isAwaited = ({ machine }: Cause) => machine !== undefined && awaited.has(machine.id);
  const all = ofCluster.filter((cause) => {
    const { code } = cause.reason;
    return CAN_STALL.has(code) ? !NO_CAUSE.has(code) : isAwaited(cause) && code in EngineReason;
  });
  const own = [...all.filter(isAwaited), ...all.filter(({ machine }) => machine === undefined)];
  const withSeverity = (some: readonly Cause[], severity: string) =>
    some.find(({ reason }) => reason.severity === severity);
  return withSeverity(own, "actionRequired") ?? withSeverity(own, "blocked") ??
    all.find(isAwaited) ?? withSeverity(all, "actionRequired") ?? withSeverity(all, "blocked") ??
    own[0];
}
