// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the host names and addresses of machines. It is a reconciler, because an assignment
 * outlives the resources of a machine that leaves without a reset.
 *
 * @module
 */

import type { Reconciler } from "../../../lib/cosi/engine/reconciler.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  peekResource,
  putResource,
  removeResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { planAssignment } from "./assignment_plan.ts";

/** A wait ends with a change to another resource, such as a larger pool or a released address. */
const RETRY_MS = 10_000;

/** Creates the reconciler. */
export function assignmentReconciler(state: State & StateView): Reconciler {
  const has = (id: string) => peekResource(state, MachineAssignment, id) !== undefined;
  return {
    name: "config.MachineAssignments",
    // Each choice must see the one before it.
    concurrency: 1,
    watches: [
      [MachineAssignment, ({ id }) => [id]],
      [ClusterMachineConfigPatch, ({ id }) => [id]],
      [ClusterMachine, ({ id }) => has(id) ? [id] : []],
      [MachineStatus, ({ id }) => has(id) ? [id] : []],
    ],
    async reconcile(id) {
      const spec = planAssignment(state, id);
      if (spec !== undefined) await putResource(state, MachineAssignment, { id, spec });
      else if (has(id)) await removeResource(state, MachineAssignment, id);
      return spec?.reason ? RETRY_MS : undefined;
    },
  };
}
