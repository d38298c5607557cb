// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What users write for one cluster, and what therefore goes with it: a later cluster of the same name
 * must inherit nothing. The types follow from the catalogue, by what their rights say of clusters.
 *
 * @module
 */

import { derived, type Input, many, one } from "../../cosi/inputs.ts";
import type { Resource, ResourceType } from "../../cosi/resource.ts";
import { writableAccess } from "../../resources/access.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_taint.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { rightsOf } from "../../resources/rights.ts";

/** Resources of one type. */
export interface Parts {
  readonly type: ResourceType;
  readonly left: readonly Resource<ResourceType>[];
}

const TYPES: readonly ResourceType[] = [
  ...CATALOGUE.filter((type) =>
    writableAccess(type.access)?.effect !== undefined && type !== Cluster && type !== MachineSet
  ),
  ClusterTaint,
];

/** For each type, what the cluster that is the primary has of it. */
export const PART_INPUTS: Readonly<Record<string, Input<ResourceType, Parts>>> = Object.fromEntries(
  TYPES.flatMap((type) => {
    const by = rightsOf(type).cluster?.by;
    if (by !== "id" && by !== "label") return [];
    const found = by === "id" ? one(type) : many(type, LABEL_CLUSTER);
    // What has an owner goes with what it was made of.
    return [[
      type.type,
      derived({ found }, ({ found }) => ({
        type,
        left: [found ?? []].flat().filter(({ metadata }) => metadata.owner === ""),
      })),
    ]];
  }),
);
