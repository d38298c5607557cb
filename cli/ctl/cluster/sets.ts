// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machine sets of a cluster by their short names. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

/** A machine set. */
export type SetResource = Resource<typeof MachineSet>;

/** The machine sets of a cluster that are not being deleted. */
export async function listSets(state: State, cluster: string): Promise<SetResource[]> {
  return (await findResources(state, MachineSet, selectionOf({ [LABEL_CLUSTER]: cluster })))
    .filter(({ metadata }) => metadata.phase === "running");
}

export { findSet } from "../../../resources/cluster/set_names.ts";
