// SPDX-License-Identifier: AGPL-3.0-or-later

/** The checks of clusters and machines after a restore of the server state. @module */

import { defineResource, type Metadata } from "../../lib/cosi/resource.ts";
import {
  type MachineRestoreCheckSpec,
  MachineRestoreCheckSpec_Answer as Answer,
  MachineRestoreCheckSpecSchema,
  RestoreCheckSpecSchema,
  type RestoredNames,
  ServerRestoreSpecSchema,
} from "../../proto/gen/batuta/durability_pb.ts";
import { OF_CLUSTER, OF_MACHINE, OF_SERVER } from "../permissions.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { sh } from "../../lib/base/shell.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../labels.ts";
import { BackupReason } from "../reasons/backup.ts";
import { RolloutReason } from "../reasons/rollout.ts";

/**
 * The differences between a cluster and the restored server state; the ID is the cluster's name.
 */
export const RestoreCheck = defineResource({
  type: "RestoreChecks.batuta.altlinux.org",
  namespace: "default",
  schema: RestoreCheckSpecSchema,
  writer: "server/restore/restore_checks.ts",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Pending", jsonPath: "{.pending}" },
      { name: "Differences", jsonPath: "{.differences}" },
    ],
  },
});

/**
 * A machine that has not confirmed the restored server state; the ID is its UUID. While this exists,
 * the machine is not added to a machine set, installed, or erased by its provider.
 */
export const MachineRestoreCheck = defineResource({
  type: "MachineRestoreChecks.batuta.altlinux.org",
  namespace: "default",
  schema: MachineRestoreCheckSpecSchema,
  writer: "server/restore/machine_checks.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Cluster", jsonPath: "{.cluster}" },
      { name: "Error", jsonPath: "{.error}" },
    ],
  },
});

/** Exists while a restored server expects machines that its backup has never seen. */
export const ServerRestore = defineResource({
  type: "ServerRestores.batuta.altlinux.org",
  namespace: "default",
  schema: ServerRestoreSpecSchema,
  writer: "server/restore/new_machines.ts",
  permissions: OF_SERVER,
  access: "readOnly",
});

/** Whether a machine runs in a cluster, but not as this MachineSetNode or ClusterMachine says. */
export function isUnlisted(
  check: MachineRestoreCheckSpec | undefined,
  member: Pick<Metadata, "labels"> | undefined,
): boolean {
  if (check?.answer !== Answer.MEMBER) return false;
  return member?.labels[LABEL_CLUSTER] !== check.cluster ||
    (LABEL_CONTROL_PLANE_ROLE in member.labels) !== check.isControlPlane;
}

/** Whether a machine may run in a cluster of this server, whatever the restored state records. */
export function mayBeMember(check: MachineRestoreCheckSpec | undefined): boolean {
  return check?.answer === Answer.NONE || check?.answer === Answer.MEMBER;
}

/** Why a machine that has a check is not installed or given its first configuration. */
export function installationHoldOf(
  check: MachineRestoreCheckSpec,
  member: Pick<Metadata, "id" | "labels">,
): Reason {
  if (isUnlisted(check, member)) {
    return BackupReason.MembersNotReadopted(check.cluster, [member.id]);
  }
  return check.answer === Answer.MAINTENANCE
    ? BackupReason.InstallationNotConfirmed(member.labels[LABEL_CLUSTER] ?? "", member.id)
    : RolloutReason.WaitingForRestoreCheck();
}

/** Why a machine that has a check cannot join a machine set, worded to follow "the machine". */
export function whyNotAddable({ answer, cluster }: MachineRestoreCheckSpec): string {
  switch (answer) {
    case Answer.MEMBER:
      return `runs in cluster "${cluster}", which it joined after the server's backup; take it back with "${sh`batuta ctl cluster readopt ${cluster}`}"`;
    case Answer.UNKNOWN_CLUSTER:
      return "runs in a cluster that the restored server does not know; adopt that cluster, or reset the machine";
    case Answer.SILENT:
      return 'has not answered since the server was restored from a backup; if it is in no cluster, run "batuta ctl provider uncordon MACHINE"';
    default:
      return "has not answered since the server was restored from a backup, so the content of its disks is unknown; start and connect it first";
  }
}

/** Whether an audit must keep an etcd member or a Node, because its machine may be unknown. */
export function isUnknownSinceRestore(names: RestoredNames | undefined, name: string): boolean {
  return names !== undefined && !names.known.includes(name);
}
