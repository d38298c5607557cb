// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Extra cluster phases for crash tests, between scale-down and deletion: allocation by machine
 * class, and auto-repair.
 *
 * @module
 */

import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { MachineClass, MachineLabel } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import type { Life, Phase } from "../support/cluster_life.ts";

/** A phase whose end cannot be detected from the number of machines alone. */
export interface WatchedPhase extends Phase {
  readonly isOver?: (state: State) => Promise<boolean>;
}

/** Makes the cluster's machine class match the machines at these positions. Returns its name. */
async function offer(state: State, { machines }: Life, ...positions: number[]): Promise<string> {
  const ids = machines.filter((_, at) => positions.includes(at));
  for (const id of ids) {
    await putResource(state, MachineLabel, { id, spec: {}, labels: { asset: id } });
  }
  const id = `with-${machines[0]}`;
  await putResource(state, MachineClass, { id, spec: { matchLabels: [`asset in (${ids})`] } });
  return id;
}

/** The workers grow by the machine at position 3, which then fails and is replaced by that at 0. */
export function classPhases(faulty: EmulatedMachine): WatchedPhase[] {
  let stopFailing: (() => void) | undefined;
  const failKubelet = () =>
    faulty.view().services.kubelet === "Running" && faulty.failService("kubelet");
  return [{
    name: "grown by a class",
    members: [1, 2, 3, 4],
    begin: async (state, life) =>
      await putResource(state, MachineSet, {
        id: `${life.name}-workers`,
        spec: { machineAllocation: { name: await offer(state, life, 3, 4), machineCount: 2 } },
        labels: { [LABEL_CLUSTER]: life.name, [LABEL_WORKER_ROLE]: "" },
      }),
  }, {
    name: "repaired",
    members: [0, 1, 2, 4],
    begin: async (state, life) => {
      await offer(state, life, 0, 3, 4);
      await putResource(state, ClusterMaintenance, {
        id: life.name,
        spec: { repair: { after: "3s" } },
      });
      stopFailing ??= faulty.onChange(failKubelet);
      failKubelet();
    },
    isOver: async (state) => {
      if (await findResource(state, MachineSetNode, faulty.uuid) !== undefined) return false;
      stopFailing?.();
      return true;
    },
  }];
}
