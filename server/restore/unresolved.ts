// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives the differences in a cluster's membership, which last until a user resolves them. @module */

import { wasInstalled } from "../../controllers/config/install/installation_plan.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import {
  MachineRestoreCheckSpec_Answer as Answer,
  type RestoreCheckSpec,
} from "../../proto/gen/batuta/durability_pb.ts";
import { isUnlisted, MachineRestoreCheck } from "../../resources/backup/restore_check.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineInstallation } from "../../resources/machine/installation.ts";
import { BackupReason } from "../../resources/reasons/backup.ts";
import { removalCommandOf } from "./set_size.ts";
import { memberHex } from "../../controllers/safety/etcd/survey.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";

/** The checks of the machines that run in a cluster without being listed in their role. */
export function listUnlisted(
  state: StateView,
  cluster: string,
): Resource<typeof MachineRestoreCheck>[] {
  return listResources(state, MachineRestoreCheck, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata: { id }, spec }) =>
      isUnlisted(spec, peekResource(state, MachineSetNode, id)?.metadata)
    );
}

/** Whether a member's installation was pending in the backup, and has not happened since. */
export function awaitsConfirmation(state: StateView, id: string): boolean {
  return peekResource(state, MachineRestoreCheck, id)?.spec.answer === Answer.MAINTENANCE &&
    !wasInstalled(
      peekResource(state, ClusterMachineConfigStatus, id),
      peekResource(state, MachineInstallation, id),
    );
}

/** The messages for a check whose other fields are up to date. */
export function describeUnresolved(
  state: StateView,
  cluster: string,
  check: RestoreCheckSpec,
): string[] {
  const readopt = sh`batuta ctl cluster readopt ${cluster}`;
  const unlisted = listUnlisted(state, cluster).map(({ metadata: { id }, spec }) =>
    `machine ${id} joined as a ${
      spec.isControlPlane ? "control plane" : "worker"
    } after the backup, or was released without a wipe: "${readopt}" takes it back without a wipe or reboot`
  );
  const ofMembers = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ metadata }) => describeMember(state, cluster, metadata) ?? []);
  // The unknown names may belong to the unlisted machines.
  if (unlisted.length > 0) return [...unlisted, ...ofMembers];
  const unknown = [
    ...check.etcdMembers?.unknown.map((id) => `etcd member ${id}`) ?? [],
    ...check.nodes?.unknown.map((name) => `Node ${JSON.stringify(name)}`) ?? [],
  ].map((subject) =>
    `${subject} belongs to no machine of the restored state: connect its machine, or if that no longer exists, run "${readopt} --forget-missing"`
  );
  const isEtcdMissing = check.pending.length === 0 && !check.etcdMembers?.isListed;
  return [
    ...ofMembers,
    ...unknown,
    ...isEtcdMissing ? [BackupReason.EtcdNotFoundAfterRestore(cluster).message] : [],
  ];
}

/** Reports the control planes that still run, although a removal has taken them out of etcd. */
export function describeLeftEtcd(
  state: StateView,
  cluster: string,
  members: readonly string[],
): string[] {
  if (members.length === 0) return [];
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  return listResources(state, MachineSetNode, labels).flatMap(({ metadata: node }) => {
    const { id, phase } = node;
    if (phase !== "running" || peekResource(state, MachineRestoreCheck, id)) return [];
    const member = peekResource(state, ClusterMachineIdentity, id)?.spec.etcdMemberId;
    if (member === undefined || members.includes(memberHex(member))) return [];
    return `control plane ${id} is no member of etcd: unless it is still joining, reboot it, or remove it with "${
      removalCommandOf(state, node)
    }"`;
  });
}

function describeMember(state: StateView, cluster: string, node: Metadata): string | undefined {
  const { id, phase } = node;
  const check = peekResource(state, MachineRestoreCheck, id)?.spec;
  if (check === undefined || phase !== "running") return undefined;
  if (awaitsConfirmation(state, id)) {
    return BackupReason.InstallationNotConfirmed(cluster, id).message;
  }
  const remove = `remove it from the cluster with "${removalCommandOf(state, node)}"`;
  switch (check.answer) {
    case Answer.MAINTENANCE:
      return `machine ${id} was reset after the backup: ${remove}`;
    case Answer.UNKNOWN_CLUSTER:
      return `machine ${id} refuses the credentials of every cluster: if a CA was rotated after the ` +
        `backup, restore a newer backup; otherwise ${remove}, and release it`;
    case Answer.MEMBER:
      return check.cluster === cluster
        ? undefined
        : `machine ${BackupReason.MembersNotReadopted(check.cluster, [id]).message}`;
    default:
      return undefined;
  }
}
