// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds clusters that are not ready, lack a backup, can be upgraded or had a revert. @module */

import { ServerReason } from "../../../resources/reasons/server.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { AutoRevert_State } from "../../../proto/gen/batuta/incident_pb.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdBackupStatusSpec_Status as Backup } from "../../../proto/gen/omni/specs_pb.ts";
import { backupOverdueMs, EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus, isRecovering } from "../../../resources/backup/etcd_recovery.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { clusterStateOf } from "../../../resources/cluster/cluster_state.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { AutoRevertStatus } from "../../../resources/config/health_gate_failure.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import type { Finding } from "../notifications/findings.ts";
import { type Outage, type Problem, type Row, type ScanFacts, withNames } from "./machines.ts";

type ClusterResource = Resource<typeof Cluster>;

const NO_OUTAGE: Outage = { planned: [], faulty: [] };

/** The fields of a finding about a whole cluster. */
export function aboutCluster(id: string) {
  return { id, name: id, cluster: id };
}

/** A cluster is not reported while only planned changes of its machines keep it from being ready. */
export function healthFindings(
  { state, problems }: ScanFacts,
  cluster: ClusterResource,
  { planned, faulty } = NO_OUTAGE,
): Finding[] {
  const { id } = cluster.metadata;
  const status = peekResource(state, ClusterStatus, id);
  const health = clusterStateOf(cluster, status);
  if (status === undefined || health !== "not_ready" && health !== "scaling") return [];
  const { kubernetesAPIReady, machines } = status.spec;
  const isRestoring = isRecovering(peekResource(state, EtcdRecoveryStatus, id));
  const isControlPlane = ({ flags }: Row): boolean => (flags & MachineFlag.CONTROL_PLANE) !== 0;
  const isDown = !kubernetesAPIReady && !isRestoring &&
    (faulty.some(isControlPlane) || !planned.some(isControlPlane));
  // A cluster whose machines are all ready is still not ready while a change is pending.
  const isFaulty = isDown || faulty.length > 0 && !isRestoring;
  // A target may get only the critical events, so these name the cause too.
  const cause = problems.find((problem) => problem.cluster === id && problem.isLeading);
  const about = {
    ...aboutCluster(id),
    message: describeCause(cause) ?? describeMachines(machines),
  };
  return [
    { ...about, event: "ClusterNotReady", isExpected: !isFaulty },
    ...kubernetesAPIReady
      ? []
      : [{ ...about, event: "ClusterUnavailable", isExpected: !isDown } as const],
  ];
}

/** The API fails before the loss of a machine is detected, so a complete count proves nothing. */
function describeMachines({ healthy, total } = { healthy: 0, total: 0 }): string {
  return healthy < total
    ? `${healthy} of ${total} machines are healthy`
    : "the cause is not known yet";
}

/** Absent for the problem of another resource, which a Reader of the cluster may not see. */
function describeCause(problem: Problem | undefined): string | undefined {
  if (problem === undefined) return undefined;
  const { ref, cluster, machine, reason: { message }, causedBy } = problem;
  if (causedBy?.reason.code === ServerReason.ServerClockSkew.code) return causedBy.reason.message;
  if (machine !== undefined) return `${machine.name || ref.id}: ${message}`;
  return ref.id === cluster ? message : undefined;
}

/** Failed and overdue etcd backups. */
export function backupFindings(facts: ScanFacts, cluster: ClusterResource): Finding[] {
  const about = aboutCluster(cluster.metadata.id);
  const status = peekResource(facts.state, EtcdBackupStatus, about.id);
  const findings: Finding[] = [];
  // A running retry keeps the error of the failed attempt.
  const isRetrying = status?.spec.status === Backup.Running && status.spec.error !== "";
  if (status?.spec.status === Backup.Error || isRetrying) {
    const message = withNames(facts, status.spec.error);
    findings.push({ ...about, event: "BackupFailed", message, isExpected: isRetrying });
  }
  if (facts.nowMs > backupOverdueMs(cluster, status)) {
    const message = describeLastBackup(instantMs(status?.spec.lastBackupTime));
    findings.push({ ...about, event: "BackupOverdue", message });
  }
  return findings;
}

/** Says when the last backup was taken; 0 means never. */
export function describeLastBackup(lastMs: number): string {
  return lastMs === 0 ? "no backup was found" : `the last backup is from ${timeOf(lastMs)}`;
}

/** Formats a time to the minute. */
export function timeOf(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}

/** One finding for each newer version, so that each version is reported once. */
export function versionFindings({ state }: ScanFacts, { metadata }: ClusterResource): Finding[] {
  const { talos, kubernetes } = peekResource(state, ClusterReleaseStatus, metadata.id)?.spec ?? {};
  return Object.entries({ Talos: talos, Kubernetes: kubernetes }).flatMap(([product, releases]) =>
    [releases?.newestPatch, releases?.nextMinor].filter(Boolean).map((version): Finding => ({
      ...aboutCluster(metadata.id),
      event: "VersionAvailable",
      group: `${product} ${version}`,
      message: `${product} ${version} is available; the cluster has ${releases?.version}`,
    }))
  );
}

/** The patches that were reverted automatically. */
export function revertFindings({ state, rows }: ScanFacts): Finding[] {
  return listResources(state, AutoRevertStatus).flatMap(({ metadata, spec }) =>
    spec.reverts.filter((each) => each.state === AutoRevert_State.REVERTED).map((each) => ({
      event: "PatchReverted",
      cluster: metadata.id,
      id: each.patch?.id ?? "",
      name: each.patch?.id ?? "",
      message: `on ${rows.get(each.machine)?.name || each.machine}, ${each.failure}`,
      atMs: instantMs(each.time),
    }))
  );
}
