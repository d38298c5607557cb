// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts the scale-downs that 0.4.0 stored as a smaller size and the annotation `leave-first`.
 * A set is old while its MachineSetAllocation has no `unnamedSurplus`. No machine is guessed.
 *
 * @module
 */

import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  draftOf,
  listResources,
  peekResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../resources/cluster/machine_set_rules.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_statuses.ts";
import { scaledDown } from "../../resources/cluster/node_removal.ts";
import {
  countedNodes,
  leaveFirstOf,
  sizeOf,
  surplusOf,
} from "../../resources/cluster/set_allocation.ts";
import {
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { readAutoscaling } from "../../resources/provider/autoscaling.ts";
import { type Migration, rewrite } from "./migration.ts";
import { pauseCluster } from "./pause.ts";
import { whyTooLate } from "../../resources/cluster/node_removal_rules.ts";
import { lookupsOf } from "../../controllers/shared/state_lookups.ts";

type SetResource = Resource<typeof MachineSet>;

function listNodes(state: StateView, { metadata: { id } }: SetResource): Metadata[] {
  return listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id }).map(({ metadata }) =>
    metadata
  );
}

function listOldSets(state: StateView): SetResource[] {
  return listResources(state, MachineSetAllocation).flatMap(({ metadata: { id }, spec }) => {
    const set = peekResource(state, MachineSet, id);
    return spec.unnamedSurplus === undefined && set?.metadata.phase === "running" ? set : [];
  });
}

/** More marks than the surplus include a stale one. A successor's removal would wipe two machines. */
function listNamed(set: SetResource, nodes: readonly Metadata[]): Metadata[] {
  const [marks, counted] = [leaveFirstOf(set), countedNodes(nodes)];
  const named = counted.filter(({ id }) => marks.has(id));
  if (named.length > surplusOf(set, nodes)) return [];
  if (isControlPlane(set.metadata) && named.length === counted.length) return [];
  return named.filter(({ annotations }) =>
    !(ANNOTATION_MACHINE_LOCKED in annotations || ANNOTATION_REPLACES in annotations)
  );
}

/** It has no names, because of its length. The set's own status asks the same question. */
const PAUSE_REASON = "a scale-down from before the server's upgrade names too few machines: run " +
  '"batuta ctl cluster scale CLUSTER --remove MACHINE" or raise the size, and then resume the cluster';

/** Returns the surplus that remains. */
async function convert(state: StateCore, set: SetResource): Promise<number> {
  for (const node of listNamed(set, listNodes(state, set))) {
    const next: Metadata = readAutoscaling(set)
      ? { ...node, phase: "tearingDown" }
      : scaledDown(node, sizeOf(set));
    await state.update(draftOf(MachineSetNode, next, { spec: {} }), { owner: node.owner });
  }
  const surplus = Math.max(0, surplusOf(set, listNodes(state, set)));
  if (surplus > 0) {
    await pauseCluster(state, set.metadata.labels[LABEL_CLUSTER] ?? "", PAUSE_REASON);
  }
  const { [ANNOTATION_LEAVE_FIRST]: marks, ...annotations } = set.metadata.annotations;
  if (marks !== undefined) {
    const draft = draftOf(MachineSet, set.metadata, { spec: set.spec, annotations });
    await state.update(draft, { keepsVersion: true });
  }
  return surplus;
}

async function dropEarlyReleases(state: StateCore): Promise<number> {
  const early = state.snapshot(NodeForceDestroyRequest).filter(({ metadata: { id } }) =>
    [MachineSetNode, ClusterMachine].every((type) =>
      peekResource(state, type, id)?.metadata.phase === "running"
    )
  );
  for (const { metadata } of early) {
    await removeResource(state, NodeForceDestroyRequest, metadata.id);
  }
  return early.length;
}

/** Also drops the releases of staying machines, which would force the removals that it stores. */
export const namedRemovals: Migration = {
  name: "scale-downs",
  async run(state) {
    const dropped = await dropEarlyReleases(state);
    const surpluses = new Map<string, number>();
    for (const set of listOldSets(state)) surpluses.set(set.metadata.id, await convert(state, set));
    return dropped + await rewrite(
      state,
      MachineSetAllocation,
      ({ metadata, spec }) => ({
        spec: { ...spec, unnamedSurplus: surpluses.get(metadata.id) ?? 0 },
      }),
      ({ id }) => surpluses.has(id),
    );
  },
};

/** The removals that the migration stores or asks for, and those that can no longer be canceled. */
export function describeRemovals(state: StateView): string[] {
  const scaleDowns = listOldSets(state).flatMap((set) => {
    const nodes = listNodes(state, set);
    const [named, name] = [listNamed(set, nodes), `Machine set "${set.metadata.id}"`];
    const unnamed = surplusOf(set, nodes) - named.length;
    return [
      ...named.map(({ id }) => `${name} continues to remove machine ${id}.`),
      ...unnamed > 0 ? [`${name} must lose ${unnamed} more, so its cluster is paused.`] : [],
    ];
  });
  const final = state.snapshot(MachineSetNode).flatMap(({ metadata }) => {
    const why = metadata.phase !== "running" && whyTooLate(metadata, lookupsOf(state));
    return why ? `The removal of machine ${metadata.id} cannot be canceled, because ${why}.` : [];
  });
  return [...scaleDowns, ...final];
}
