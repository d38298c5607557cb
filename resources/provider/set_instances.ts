// SPDX-License-Identifier: AGPL-3.0-or-later

/** The instances of an autoscaled machine set: its machines, and the machines that it waits for. @module */

import { instantMs, type Resource, type ResourceType } from "../../lib/cosi/resource.ts";
import { ClusterMachineRequestStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import type { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { surplusOf } from "../cluster/set_allocation.ts";
import { LABEL_MACHINE_SET } from "../labels.ts";
import type { ClusterMachineRequestStatus } from "./machine_request.ts";

/** A machine of a set, or a machine request that is still being provisioned. */
export interface Instance {
  readonly id: string;
  readonly isMachine: boolean;
  readonly isLeaving: boolean;
  /** Why the provisioning has failed. */
  readonly error?: string;
}

/** Lists the instances of a set, from the nodes and machine requests of its cluster. */
export function instancesOf(
  set: Resource<typeof MachineSet>,
  nodes: readonly Resource<typeof MachineSetNode>[],
  requests: readonly Resource<typeof ClusterMachineRequestStatus>[],
): Instance[] {
  const isOwn = ({ metadata }: Resource<ResourceType>) =>
    metadata.labels[LABEL_MACHINE_SET] === set.metadata.id;
  const taken = new Set(nodes.map(({ metadata }) => metadata.id));
  const own = nodes.filter(isOwn).map(({ metadata }) => metadata);
  const awaited = requests.filter(isOwn).filter(({ spec }) =>
    !taken.has(spec.machineUuid) && spec.stage !== Stage.DEPROVISIONING
  );
  // Requests above the size are about to be deleted: failed ones first, then the newest.
  const hasFailed = ({ spec }: typeof awaited[number]) => Number(spec.stage === Stage.FAILED);
  const excess = new Set(
    awaited.toSorted((a, b) =>
      hasFailed(a) - hasFailed(b) || instantMs(a.metadata.created) - instantMs(b.metadata.created)
    ).slice(Math.max(0, -surplusOf(set, own))).map(({ metadata }) => metadata.id),
  );
  return [
    ...own.map(({ id, phase }) => ({
      id,
      isMachine: true,
      isLeaving: phase !== "running",
    })),
    ...awaited.map(({ metadata: { id }, spec }) => ({
      id,
      isMachine: false,
      isLeaving: excess.has(id),
      error: spec.stage === Stage.FAILED ? spec.error : "",
    })),
  ];
}
