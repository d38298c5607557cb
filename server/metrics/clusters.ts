// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the metrics of clusters: readiness, machines, versions, upgrades and backups. @module */

import type { Registry } from "prom-client";
import type { Clock } from "../../lib/base/clock.ts";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import {
  EtcdBackupStatusSpec_Status as BackupStatus,
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { StagedUpgradeSpec_Phase as StagedPhase } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { backupOverdueMs, EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { CLUSTER_STATES, clusterStateOf } from "../../resources/cluster/cluster_state.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { manifestStepOf } from "../../resources/kubernetes/manifest_step.ts";
import { ClusterReleaseStatus } from "../../resources/release/cluster_release_status.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { type AddSeries, oncePerScrape, scrapedGauge } from "./scraped_gauge.ts";
import { isPlannedAbsence } from "../../resources/cluster/member_state.ts";

type Member = Resource<typeof ClusterMachineStatus>;

/** By cluster, the machines that are out of service and not ready. */
function listOutOfService(state: StateView): Map<string | undefined, Member[]> {
  // Each has a request, so a scrape need not decode every member.
  const members = listResources(state, DisruptionRequest)
    .flatMap(({ metadata }) => peekResource(state, ClusterMachineStatus, metadata.id) ?? [])
    .filter(isPlannedAbsence);
  return Map.groupBy(members, ({ metadata }) => metadata.labels[LABEL_CLUSTER]);
}

function readCluster(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  outOfService: readonly Member[],
  nowMs: number,
) {
  const { id } = cluster.metadata;
  const status = peekResource(state, ClusterStatus, id);
  const backup = peekResource(state, EtcdBackupStatus, id);
  return {
    id,
    nowMs,
    outOfService,
    desired: cluster.spec,
    state: clusterStateOf(cluster, status),
    status: status?.spec,
    backup: backup?.spec,
    backupOverdueMs: backupOverdueMs(cluster, backup),
    talos: peekResource(state, TalosUpgradeStatus, id)?.spec,
    kubernetes: peekResource(state, KubernetesUpgradeStatus, id),
    releases: peekResource(state, ClusterReleaseStatus, id)?.spec,
  };
}

type ClusterFacts = ReturnType<typeof readCluster>;

const TALOS_STATES: Partial<Record<TalosPhase, string>> = {
  [TalosPhase.Upgrading]: "upgrading",
  [TalosPhase.UpdatingMachineSchematics]: "upgrading",
  [TalosPhase.Reverting]: "reverting",
  [TalosPhase.Failed]: "failed",
};

const KUBERNETES_STATES: Partial<Record<KubernetesPhase, string>> = {
  [KubernetesPhase.Upgrading]: "upgrading",
  [KubernetesPhase.Reverting]: "reverting",
  [KubernetesPhase.Failed]: "failed",
};

const STAGED_PHASES = [
  [StagedPhase.RUNNING, "running"],
  [StagedPhase.PAUSED, "paused"],
  [StagedPhase.FAILED, "failed"],
] as const;

/** A gauge whose first label is `cluster`. */
interface ClusterGauge {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
  readonly collect: (cluster: ClusterFacts, add: AddSeries) => void;
}

const GAUGES: readonly ClusterGauge[] = [{
  name: "batuta_cluster_state",
  help: "1 for the current state of a cluster; the states are those of batuta_clusters",
  labelNames: ["state"],
  collect: ({ id, state }, add) => add(1, id, state),
}, {
  name: "batuta_cluster_ready",
  help: "1 if the Kubernetes API and all machine sets of a cluster are ready",
  collect: ({ id, state }, add) => add(state === "ready", id),
}, {
  name: "batuta_cluster_kubernetes_api_ready",
  help: "1 if the server reaches a ready Kubernetes API server of a cluster",
  collect: ({ id, status }, add) => add(status?.kubernetesAPIReady ?? false, id),
}, {
  name: "batuta_cluster_machines",
  help:
    "Machines of a cluster by state: healthy, unhealthy, disconnected, out_of_service (and not healthy) or missing (requested, but not in the cluster)",
  labelNames: ["state"],
  collect({ id, status, outOfService }, add) {
    const { total = 0, healthy = 0, connected = 0, requested = 0 } = status?.machines ?? {};
    add(healthy, id, "healthy");
    const running = outOfService.filter(({ metadata }) =>
      LABEL_CONNECTED in metadata.labels
    ).length;
    const off = outOfService.length - running;
    add(Math.max(connected - healthy - running, 0), id, "unhealthy");
    add(Math.max(total - Math.max(connected, healthy) - off, 0), id, "disconnected");
    if (outOfService.length > 0) add(outOfService.length, id, "out_of_service");
    add(Math.max(requested - total, 0), id, "missing");
  },
}, {
  name: "batuta_cluster_control_planes_out_of_service",
  help:
    "Control planes of a cluster that are out of service and not healthy; absent if there is none",
  collect({ id, outOfService }, add) {
    const planes = outOfService.filter(({ metadata }) =>
      LABEL_CONTROL_PLANE_ROLE in metadata.labels
    );
    if (planes.length > 0) add(planes.length, id);
  },
}, {
  name: "batuta_cluster_info",
  help:
    "Always 1. The labels have the versions of a cluster's last finished upgrade, or of its creation",
  labelNames: ["talos_version", "kubernetes_version"],
  collect: ({ id, desired, talos, kubernetes }, add) =>
    add(
      1,
      id,
      talos?.lastUpgradeVersion || desired.talosVersion,
      kubernetes?.spec.lastUpgradeVersion || desired.kubernetesVersion,
    ),
}, {
  name: "batuta_cluster_upgrade_state",
  help:
    "1 for the current upgrade state of talos and kubernetes: idle, upgrading, reverting, failed or manifests_pending",
  labelNames: ["component", "state"],
  collect({ id, talos, kubernetes }, add) {
    const atRest = manifestStepOf(kubernetes) === "none" ? "idle" : "manifests_pending";
    add(1, id, "talos", TALOS_STATES[talos?.phase ?? TalosPhase.Done] ?? "idle");
    const phase = kubernetes?.spec.phase ?? KubernetesPhase.Done;
    add(1, id, "kubernetes", KUBERNETES_STATES[phase] ?? atRest);
  },
}, {
  name: "batuta_cluster_outdated",
  help: "1 if a newer patch release of a cluster's Talos or Kubernetes minor version is offered",
  collect: ({ id, releases }, add) => add(releases?.outdated ?? false, id),
}, {
  name: "batuta_cluster_last_backup_timestamp_seconds",
  help: "When the last etcd backup of a cluster was taken; absent if there is none",
  collect({ id, backup }, add) {
    if (backup?.lastBackupTime !== undefined) add(instantMs(backup.lastBackupTime) / 1000, id);
  },
}, {
  name: "batuta_cluster_backup_failed",
  help: "1 if the last attempt to back up a cluster's etcd failed; absent before the first attempt",
  collect({ id, backup }, add) {
    if (backup?.lastBackupAttempt !== undefined) add(backup.status === BackupStatus.Error, id);
  },
}, {
  name: "batuta_cluster_backup_overdue",
  help:
    "1 if the last etcd backup of a cluster is older than two intervals; absent without a schedule",
  collect({ id, nowMs, backupOverdueMs }, add) {
    if (backupOverdueMs !== Infinity) add(nowMs > backupOverdueMs, id);
  },
}];

/** Registers the counts of clusters and staged upgrades, and the gauges of each cluster. */
export function clusterMetrics(registry: Registry, state: StateView, clock: Clock): void {
  const clusters = oncePerScrape(() => {
    const outOfService = listOutOfService(state);
    return listResources(state, Cluster).map((cluster) =>
      readCluster(state, cluster, outOfService.get(cluster.metadata.id) ?? [], clock.nowMs())
    );
  });
  scrapedGauge(registry, {
    name: "batuta_clusters",
    help: "Clusters by state: ready, not_ready, creating, scaling or deleting",
    labelNames: ["state"],
  }, (add) => {
    const groups = Map.groupBy(clusters(), ({ state }) => state);
    for (const state of CLUSTER_STATES) add(groups.get(state)?.length ?? 0, state);
  });
  scrapedGauge(registry, {
    name: "batuta_staged_upgrades",
    help: "Staged upgrades that have not ended, by phase: running, paused or failed",
    labelNames: ["phase"],
  }, (add) => {
    const groups = Map.groupBy(listResources(state, StagedUpgrade), ({ spec }) => spec.phase);
    for (const [phase, label] of STAGED_PHASES) add(groups.get(phase)?.length ?? 0, label);
  });
  for (const { name, help, labelNames = [], collect } of GAUGES) {
    scrapedGauge(registry, { name, help, labelNames: ["cluster", ...labelNames] }, (add) => {
      for (const cluster of clusters()) collect(cluster, add);
    });
  }
}
