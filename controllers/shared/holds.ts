// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the sources of a cluster's holds, which `resources/maintenance/hold.ts` evaluates. @module */

import {
  derived,
  every,
  type FactsOf,
  type Found,
  type Input,
  one,
  parent,
} from "../../lib/cosi/inputs.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { EtcdRecoveryStatus, isRecovering } from "../../resources/backup/etcd_recovery.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { StagedUpgradeReason } from "../../resources/reasons/staged_upgrade.ts";
import { StagedStop } from "../../resources/staged_upgrades/staged_upgrade.ts";
import type { HoldState } from "../../resources/maintenance/hold.ts";

function sourcesOf(ofCluster: <T extends ResourceType>(type: T) => Input<T, Found<T>>) {
  return {
    cluster: ofCluster(Cluster),
    maintenance: ofCluster(ClusterMaintenance),
    restore: ofCluster(RestoreCheck),
    recovery: ofCluster(EtcdRecoveryStatus),
    stops: every(StagedStop),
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

/** Only the source of the action `includeChange`, so that a pause regenerates no configuration. */
export const CHANGE_HOLDS = derived(
  { stops: every(StagedStop) },
  (sources, { metadata }) => toHoldState(metadata.labels[LABEL_CLUSTER] ?? "", sources),
);

/** The types that {@linkcode peekHolds} reads. */
export const HOLD_TYPES = HOLDS.mapped.map(({ type }) => type);

/** Reads the sources from a view of the state. */
export function peekHolds(state: StateView, cluster: string): HoldState {
  return toHoldState(cluster, {
    cluster: peekResource(state, Cluster, cluster),
    maintenance: peekResource(state, ClusterMaintenance, cluster),
    restore: peekResource(state, RestoreCheck, cluster),
    recovery: peekResource(state, EtcdRecoveryStatus, cluster),
    stops: listResources(state, StagedStop),
  });
}

function toHoldState(
  name: string,
  sources: Partial<FactsOf<ReturnType<typeof sourcesOf>>>,
): HoldState {
  const stop = sources.stops?.find(({ spec }) => spec.clusters.includes(name));
  return {
    cluster: sources.cluster?.metadata,
    maintenance: sources.maintenance?.spec,
    restore: sources.restore?.spec,
    isRestoringEtcd: isRecovering(sources.recovery),
    stop: stop && {
      reason: StagedUpgradeReason.StagedChangeStopped(stop.metadata.id, stop.spec.isPaused),
      change: stop.spec.changes[name],
    },
  };
}
