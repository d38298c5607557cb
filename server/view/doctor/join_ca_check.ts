// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that could not join again after a wipe, because they boot without the join CA. @module */

import { REJOIN_FAULT } from "../../../controllers/lifecycle/removal/rejoin_guard.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { readerOf } from "../preview/context.ts";
import { type Finding, findingOf } from "./finding.ts";

/** One finding with all such machines of a cluster. */
export async function checkJoinCa(state: StateView, cluster: string): Promise<Finding[]> {
  const names: string[] = [];
  for (const machine of listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster })) {
    const { id } = machine.metadata;
    if (await REJOIN_FAULT.read(machine, readerOf(state)) === "lost") {
      names.push(peekResource(state, MachineStatus, id)?.spec.network?.hostname || id);
    }
    await longLoops.pause();
  }
  if (names.length === 0) return [];
  const message = `${listedNames(names)}: the kernel arguments lack the server's join CA, ` +
    "without which a wiped machine cannot join again";
  return [findingOf(DoctorReason.JoinCaMissing(message), { cluster })];
}
