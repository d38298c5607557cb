// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the choice of `controllers/clusters/allocation/resize.ts` on an overlay. @module */

import { findDemand, listMisfits } from "../../../controllers/clusters/allocation/candidates.ts";
import {
  nodesOf,
  type SetMember,
  setMembersOf,
  withDomains,
} from "../../../controllers/clusters/allocation/members.ts";
import { planResize, type Resize } from "../../../controllers/clusters/allocation/resize.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { type MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { withoutRemoval } from "../../../resources/cluster/node_removal.ts";
import { listCancelable } from "../../../resources/cluster/node_removal_rules.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import type { Overlay } from "../../api/overlay.ts";
import { readerOf } from "./context.ts";
import { peekDomains } from "../../../controllers/shared/failure_domains.ts";
import { lookupsOf } from "../../../controllers/shared/state_lookups.ts";

type SetResource = Resource<typeof MachineSet>;

/** The machines of a set. */
export function membersOf(state: StateView, { metadata }: SetResource, nowMs: number): SetMember[] {
  const labels = { [LABEL_MACHINE_SET]: metadata.id };
  return setMembersOf(
    listResources(state, MachineSetNode, labels),
    listResources(state, ClusterMachine, labels),
    listResources(state, ClusterMachineStatus, labels),
    nowMs,
  );
}

/** Chooses the machines that leave or return, and writes that to the overlay. */
export async function predictResize(
  after: Overlay,
  set: SetResource,
  nowMs: number,
): Promise<Resize> {
  const demand = await findDemand(set, readerOf(after));
  const misfits = demand === undefined ? [] : await listMisfits(demand, readerOf(after));
  const listed = membersOf(after, set, nowMs);
  const members = withDomains(
    listed,
    peekDomains(after, set.metadata.labels[LABEL_CLUSTER] ?? "", listed),
  );
  const { unnamedSurplus = 0 } = peekResource(after, MachineSetAllocation, set.metadata.id)?.spec ??
    {};
  const cancelable = listCancelable(nodesOf(members), lookupsOf(after));
  const resize = planResize(set, { members, misfits, unnamedSurplus, cancelable });
  for (const node of nodesOf(resize.leaving)) after.remove(node);
  for (const node of nodesOf(resize.returning)) {
    after.put(new RawResource(withoutRemoval(node), new Uint8Array()));
  }
  return resize;
}
