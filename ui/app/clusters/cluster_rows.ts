// SPDX-License-Identifier: AGPL-3.0-or-later

/** Summarizes each cluster for lists. @module */

import { useMemo } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { MaintenancePause } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus, OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { describeVersions } from "../../../resources/cluster/running_versions.ts";
import { LABEL_TAINTED } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { detailsOf } from "../../../resources/maintenance/pause.ts";
import { describePause } from "../../../resources/reasons/rollout.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { both, type Remote } from "../../core/connection/remote.ts";
import { userLabelsOf } from "../../core/fleet/filter.ts";
import {
  type MachineRow,
  type MachineState,
  STATES_BY_SEVERITY,
  stateWord,
} from "../../core/fleet/row.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { useNow } from "../../core/hooks/now.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { stateTerm } from "../../core/machines/state_buttons.tsx";
import { withLocalTimes } from "../../core/text/format.ts";
import { compareNames } from "../../core/text/order.ts";
import { isLockedCluster } from "../cluster/cluster_proposals.ts";
import {
  activitiesOf,
  type Activity,
  healthOf,
  listClusterProblems,
  withProblem,
} from "../cluster/health.ts";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { useProblems } from "../../core/hooks/problems.ts";

/** One cluster. */
export type ClusterRow = ReturnType<typeof rowOf>;

/** A healthy cluster is "running": as a filter, "ready" would also match "not ready". */
export function clusterStateWord(state: MachineState): string {
  return state === "running" ? state : stateWord(state);
}

function rowOf(
  cluster: Resource<typeof Cluster>,
  status: Resource<typeof ClusterStatus> | undefined,
  activities: readonly Activity[],
  members: readonly MachineRow[],
  pause: MaintenancePause | undefined,
  isOutdated: boolean,
  problems: readonly Obstacle[],
) {
  const { metadata, metadata: { id } } = cluster;
  const versions = describeVersions(cluster.spec, status?.spec);
  const labels = userLabelsOf(metadata.labels);
  const own = healthOf(status?.spec, activities, members);
  const isHeld = pause !== undefined && own === activities[0] && own.tone === "changing" &&
    metadata.phase === "running";
  const health = withProblem(isHeld ? { ...own, word: "paused" } : own, problems);
  const remarks = [
    isLockedCluster(cluster) && "locked",
    pause && withLocalTimes(describePause(...detailsOf(pause))),
    LABEL_TAINTED in (status?.metadata.labels ?? {}) && "tainted",
    health.text,
    isOutdated && activities.length === 0 && "patch release available",
  ].filter(Boolean).join(" · ");
  const words = [
    id,
    health.word,
    remarks,
    stateTerm(health.tone, clusterStateWord),
    ...versions.talos.split(" → ").map((version) => `talos:${version}`),
    ...versions.kubernetes.split(" → ").map((version) => `kubernetes:${version}`),
    ...Object.entries(labels).map((pair) => pair.join("=")),
  ].join(" ");
  return {
    id,
    metadata,
    labels,
    versions,
    health,
    isPaused: pause !== undefined,
    remarks,
    words,
    machines: status?.spec.machines,
    rank: STATES_BY_SEVERITY.indexOf(health.tone),
  };
}

/** Watches all clusters, with unhealthy and changing clusters first. */
export function useClusterRows(): Remote<readonly ClusterRow[]> {
  const remote = both(useResources(Cluster), useResources(ClusterStatus));
  const [clusters, statuses = []] = remote.value ?? [];
  const [tasks, maintenances] = [
    useResources(OngoingTask).value,
    useResources(ClusterMaintenance).value,
  ];
  const releases = useResources(ClusterReleaseStatus).value;
  const problems = useProblems().value?.obstacles;
  const named = useNamesIn(activitiesOf(tasks ?? []).map(({ text }) => text));
  // Only the machines tell a planned reboot from a fault.
  const fleet = useFleet(statuses.some(({ spec }) => !spec.ready)).value;
  // A cluster counts as starting only for a while.
  const nowMs = useNow(20_000);
  const value = useMemo(() => {
    const membersOf = Map.groupBy(fleet ?? [], ({ cluster }) => cluster);
    const statusOf = new Map(statuses.map((one) => [one.metadata.id, one]));
    const tasksOf = Map.groupBy(tasks ?? [], ({ spec }) => spec.resourceId);
    const paused = new Map(
      maintenances?.filter(({ spec }) =>
        spec.pause &&
        findHold({ maintenance: spec }, "request", { nowMs: Date.now() })?.kind === "pause"
      )
        .map(({ metadata, spec }) => [metadata.id, spec.pause]),
    );
    const outdated = new Set(
      releases?.filter(({ spec }) => spec.outdated).map(({ metadata }) => metadata.id),
    );
    return clusters?.map((cluster) => {
      const { id } = cluster.metadata;
      const activities = activitiesOf(tasksOf.get(id) ?? [])
        .map((activity) => ({ ...activity, text: named(activity.text) }));
      return rowOf(
        cluster,
        statusOf.get(id),
        activities,
        membersOf.get(id) ?? [],
        paused.get(id),
        outdated.has(id),
        listClusterProblems(problems ?? [], id),
      );
    }).sort((a, b) => a.rank - b.rank || compareNames(a.id, b.id));
  }, [clusters, statuses, tasks, maintenances, releases, named, fleet, problems, nowMs]);
  return { ...remote, value };
}
