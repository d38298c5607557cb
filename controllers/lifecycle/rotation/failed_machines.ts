// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads from the observer which machines stop a CA rotation. The scheduler cannot stop it alone: it
 * would give a failed machine the next step as a possible fix, and pod restarts take no slot.
 *
 * @module
 */

import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { describeFindings } from "../../safety/evidence/checks.ts";
import { ownFaultsOf } from "../../rollout/observer/verdict.ts";

/** Lets a `gather` call {@linkcode listFailedMachines}. */
export const FAILURE_SOURCES = lookup(MachineObservation);

/** A changed machine whose own components fail. */
export interface FailedMachine {
  readonly id: string;
  readonly message: string;
}

/** Workloads do not count, because the pods that have the old CA fail until their restart. */
export async function listFailedMachines(
  cluster: string,
  reader: ReaderOf<{ sources: typeof FAILURE_SOURCES }>,
): Promise<FailedMachine[]> {
  const observations = await reader.list(MachineObservation, {
    labels: { [LABEL_CLUSTER]: cluster },
  });
  return observations.flatMap(({ metadata: { id }, spec }) => {
    const faults = ownFaultsOf(spec);
    if (faults.length === 0) return [];
    return { id, message: `machine ${id} is unhealthy: ${describeFindings(faults)}` };
  });
}
