// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the user-created resources that belong to a cluster and are deleted with it, so that a
 * later cluster with the same name inherits nothing. The types come from the resource catalogue:
 * all that have cluster-scoped permissions.
 *
 * @module
 */

import { derived, type Input, many, one } from "../../lib/cosi/inputs.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { writableAccess } from "../../resources/access.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { permissionsOf } from "../../resources/permissions.ts";

/** The cluster's remaining resources of one type. */
export interface Parts {
  readonly type: ResourceType;
  readonly left: readonly Resource<ResourceType>[];
}

const TYPES: readonly ResourceType[] = [
  ...CATALOGUE.filter((type) =>
    writableAccess(type.access)?.effect !== undefined && type !== Cluster && type !== MachineSet
  ),
  ClusterTaint,
  ImportedClusterSecret,
];

/** For each type, an input that lists the cluster's resources. */
export const PART_INPUTS: Readonly<Record<string, Input<ResourceType, Parts>>> = Object.fromEntries(
  TYPES.flatMap((type) => {
    const by = permissionsOf(type).cluster?.by;
    if (by !== "id" && by !== "label") return [];
    const found = by === "id" ? one(type) : many(type, LABEL_CLUSTER);
    // A resource with an owner is deleted by its controller.
    return [[
      type.type,
      derived({ found }, ({ found }) => ({
        type,
        left: [found ?? []].flat().filter(({ metadata }) => metadata.owner === ""),
      })),
    ]];
  }),
);
