// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Hooks that watch the resources and machines of one cluster, and helpers shared by the cluster
 * pages.
 *
 * @module
 */

import { useMemo } from "react";
import type { LiveView, Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { describeVersions } from "../../../resources/cluster/running_versions.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { useClusterMachines } from "../../core/hooks/fleet.ts";
import { path } from "../../core/hooks/host.ts";
import { useExisting, useResources } from "../../core/hooks/resources.ts";
import type { RequiredRole } from "../../core/hooks/permissions.ts";
import { sortedBy } from "../../core/text/order.ts";

/**
 * The types to watch: `named` ones use the cluster name as ID, `labelled` ones have the cluster
 * label. Must be a constant, because each type calls a hook.
 */
export interface ClusterTypes {
  readonly named: readonly ResourceType[];
  readonly labelled: readonly ResourceType[];
}

/** Watches several resource types of a cluster and returns the `LiveView` that `ctl` also uses. */
export function useClusterView(id: string, { named, labelled }: ClusterTypes): Remote<LiveView> {
  const labels = { [LABEL_CLUSTER]: id };
  const parts: Remote<Resource<ResourceType> | readonly Resource<ResourceType>[]>[] = [
    ...named.map((type) => useExisting(type, id)),
    ...labelled.map((type) => useResources(type, { labels })),
  ];
  const values = parts.map(({ value }) => value);
  const view = useMemo(() => {
    const all = new Map([...named, ...labelled].map((type, at) => [
      type,
      new Map([values[at] ?? []].flat().map((one) => [one.metadata.id, one])),
    ]));
    // The cast is safe: each map contains only resources of the type that is its key.
    return ((type: ResourceType) => all.get(type) ?? new Map()) as LiveView;
  }, values);
  const failed = parts.filter(({ status }) => status === "failed" || status === "forbidden");
  const retry = () => failed.forEach((part) => part.retry());
  const lacking = failed[0] ?? parts.find(({ status }) => status === "loading");
  return lacking === undefined
    ? { status: "ready", value: view, retry }
    : { ...lacking, value: undefined, retry };
}

/** The machines of a cluster, control planes first. */
export function useMembers(cluster: string): Remote<readonly MachineRow[]> {
  const members = useClusterMachines(cluster);
  return useMemo(() => mapRemote(members, (rows) => sortedBy(rows, ({ role }) => role)), [members]);
}

/** The versions of a cluster, with those that its machines still run during an upgrade. */
export function useRunningVersions(
  id: string,
  cluster: Resource<typeof Cluster> | undefined,
): ReturnType<typeof describeVersions> | undefined {
  const status = useExisting(ClusterStatus, id).value;
  return cluster && describeVersions(cluster.spec, status?.spec);
}

/** The permission that is required to change a cluster. */
export function clusterOperatorRole(cluster: string): RequiredRole {
  return { role: "Operator", cluster };
}

/** Returns the breadcrumbs from the cluster list to a cluster's page. */
export function clusterBreadcrumbs(cluster: string) {
  return [{ label: "Clusters", to: "/clusters" }, {
    label: cluster,
    to: path`/clusters/${cluster}`,
  }];
}
