// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the sources of a cluster's holds, which `resources/maintenance/hold.ts` evaluates. @module */

import type { RolloutControl } from "../../proto/gen/batuta/maintenance_pb.ts";
import {
  CLOCK_JUMP,
  derived,
  every,
  type FactsOf,
  type Found,
  type Input,
  narrowedEvery,
  one,
  parent,
  partitioned,
} from "../../lib/cosi/inputs.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { EtcdRecoveryStatus, isRecovering } from "../../resources/backup/etcd_recovery.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GLOBAL_PAUSE_ID,
  GlobalPause,
  RolloutHoldStatus,
} from "../../resources/maintenance/cluster_maintenance.ts";
import { StagedUpgradeReason } from "../../resources/reasons/staged_upgrade.ts";
import { StagedStop } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { storedReason } from "../../resources/reasons/catalogue.ts";
import { ServerFault } from "../../resources/system/server.ts";
import { findHold, type Hold, type HoldState } from "../../resources/maintenance/hold.ts";
import { detailsOf, ENDLESS_PAUSE } from "../../resources/maintenance/pause.ts";

/** The machines of a fault change often in an outage, and concern no hold. */
const FAULTS = narrowedEvery(ServerFault, (spec) => spec?.blocksJoins ? spec.message : undefined);

const GIT_SOURCES = narrowedEvery(GitSourceStatus, (spec) => spec?.revertedVersions ?? []);

function sourcesOf(ofCluster: <T extends ResourceType>(type: T) => Input<T, Found<T>>) {
  return {
    cluster: ofCluster(Cluster),
    maintenance: ofCluster(ClusterMaintenance),
    globalPauses: every(GlobalPause),
    rollouts: ofCluster(RolloutHoldStatus),
    restore: ofCluster(RestoreCheck),
    recovery: ofCluster(EtcdRecoveryStatus),
    stops: every(StagedStop),
    faults: FAULTS,
    gitSources: GIT_SOURCES,
    clockJumpMs: CLOCK_JUMP,
  };
}

/** The input for a primary with the label of its cluster. */
export const HOLDS = derived(
  sourcesOf((type) => parent(type, LABEL_CLUSTER)),
  (sources, { metadata }) => toHoldState(metadata.labels[LABEL_CLUSTER] ?? "", sources),
);

/** The input for a primary whose ID is the name of its cluster. */
export const CLUSTER_HOLDS = derived(
  sourcesOf(one),
  (sources, { metadata }) => toHoldState(metadata.id, sources),
);

/** Only the sources of the action `includeChange`, so that a pause regenerates no configuration. */
export const CHANGE_HOLDS = derived(
  {
    stops: every(StagedStop),
    gitSources: GIT_SOURCES,
    rollouts: partitioned(RolloutHoldStatus, LABEL_CLUSTER, (spec) => ({
      shared: spec?.paused ?? [],
      own: [...Map.groupBy(spec?.exemptions ?? [], ({ machine }) => machine)],
    })),
  },
  (sources, { metadata }) => toHoldState(metadata.labels[LABEL_CLUSTER] ?? "", sources),
);

/** The types that {@linkcode peekHolds} reads. */
export const HOLD_TYPES = HOLDS.mapped.map(({ type }) => type);

/** Reads the sources from a view of the state. */
export function peekHolds(state: StateView, cluster: string): HoldState {
  return toHoldState(cluster, {
    cluster: peekResource(state, Cluster, cluster),
    maintenance: peekResource(state, ClusterMaintenance, cluster),
    globalPauses: listResources(state, GlobalPause),
    rollouts: peekResource(state, RolloutHoldStatus, cluster),
    restore: peekResource(state, RestoreCheck, cluster),
    recovery: peekResource(state, EtcdRecoveryStatus, cluster),
    stops: listResources(state, StagedStop),
    faults: listResources(state, ServerFault),
    gitSources: listResources(state, GitSourceStatus),
  });
}

function toHoldState(
  name: string,
  sources: Partial<FactsOf<ReturnType<typeof sourcesOf>>>,
): HoldState {
  const stops = (sources.stops ?? []).filter(({ spec }) => spec.clusters.includes(name));
  const fault = sources.faults?.find(({ spec }) => spec.blocksJoins);
  const [revert] = (sources.gitSources ?? []).flatMap(({ metadata, spec }) =>
    spec.revertedVersions.filter(({ cluster }) => cluster === name)
      .map((each) => ({ ...each, source: metadata.id }))
  );
  return {
    ...revert && { revert },
    cluster: sources.cluster?.metadata,
    maintenance: sources.maintenance?.spec,
    globalPause: sources.globalPauses?.[0]?.spec.pause,
    rollouts: sources.rollouts?.spec,
    restore: sources.restore?.spec,
    isRestoringEtcd: isRecovering(sources.recovery),
    joinFault: fault && storedReason(fault.metadata.id, fault.spec.message),
    ...sources.clockJumpMs ? { clockJumpMs: sources.clockJumpMs } : {},
    stops: stops.map((stop) => ({
      upgrade: stop.metadata.id,
      reason: StagedUpgradeReason.StagedChangeStopped(
        stop.metadata.id,
        stop.spec.isPaused ? detailsOf(stop.spec.pause ?? ENDLESS_PAUSE) : undefined,
      ),
      change: stop.spec.changes[name],
    })),
  };
}

/** The users' decisions on the single rollouts of a cluster. */
export function peekControls(state: StateView, cluster: string): RolloutControl[] {
  return peekResource(state, ClusterRolloutControl, cluster)?.spec.rollouts ?? [];
}

/** The global pause, if it is in effect. */
export function peekGlobalPause(state: StateView, nowMs: number): Hold | undefined {
  const globalPause = peekResource(state, GlobalPause, GLOBAL_PAUSE_ID)?.spec.pause;
  return findHold({ globalPause }, "sync", { nowMs });
}
