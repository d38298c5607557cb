// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a one-time manifest from running again when it moves within a cluster template.
 *
 * A template names a group after its position (`200-cluster-prod-seed`, `201-…`). When the position
 * changes, a sync creates the group under its new ID and then deletes the old group.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { KubernetesManifestGroupStatusSpec_Item as Item } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import {
  type KubernetesManifestGroupStatus,
  type ManifestGroup,
  withoutPosition,
} from "../../../resources/kubernetes/manifests.ts";

/** All manifest groups of a cluster and their statuses. */
interface ClusterGroups {
  readonly groups: readonly ManifestGroup[];
  readonly statuses: readonly Resource<typeof KubernetesManifestGroupStatus>[];
}

/** The one-time groups whose ID differs from that of `group` only by the position. */
function otherPositions(group: ManifestGroup, { groups, statuses }: ClusterGroups) {
  const name = withoutPosition(group.metadata.id);
  if (group.spec.mode !== Mode.ONE_TIME) return [];
  return groups.filter(({ metadata: { id }, spec }) =>
    spec.mode === Mode.ONE_TIME && id !== group.metadata.id && withoutPosition(id) === name
  ).map(({ metadata: { id, phase } }) => ({
    phase,
    status: statuses.find(({ metadata }) => metadata.id === id),
  }));
}

/** The objects that the group has already applied under its previous ID. */
export function appliedBeforeMove(group: ManifestGroup, cluster: ClusterGroups): Item[] {
  return otherPositions(group, cluster).flatMap(({ status }) => status?.spec.objects ?? [])
    .filter(({ state }) => state === "applied");
}

/** Whether the group exists under a new ID that has not yet copied the list of applied objects. */
export function isMoving(group: ManifestGroup, cluster: ClusterGroups): boolean {
  return otherPositions(group, cluster)
    .some(({ phase, status }) => phase === "running" && status === undefined);
}
