// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Limits the workers that pull their installer image and request a slot for a Talos upgrade. Only as
 * many do as can start, so that a failed installation stops those after it.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { type DisruptionBudget, limitOfSet } from "../../../resources/cluster/disruption_budget.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { upgradeLimitOf } from "./parallelism.ts";

type Upgrade = Resource<typeof MachineUpgrade>;

/** The sources of the limits. */
export interface UpgradeLimits {
  readonly sets: readonly Resource<typeof MachineSet>[];
  readonly budget?: DisruptionBudget;
}

/** The first workers of an order for which their sets and the disruption budget have room. */
export function admitWorkers(
  order: readonly Upgrade[],
  started: readonly Upgrade[],
  { sets, budget }: UpgradeLimits,
): Upgrade[] {
  const setIdOf = ({ metadata }: Upgrade): string => metadata.labels[LABEL_MACHINE_SET] ?? "";
  const setsById = new Map(sets.map((set) => [set.metadata.id, set]));
  const taken = Map.groupBy(started, setIdOf);
  const admitted: Upgrade[] = [];
  for (const machine of order) {
    const set = setsById.get(setIdOf(machine));
    const own = taken.get(setIdOf(machine)) ?? [];
    if (set === undefined || own.length >= upgradeLimitOf(set)) continue;
    taken.set(set.metadata.id, [...own, machine]);
    const limit = budget === undefined ? Infinity : limitOfSet(budget, set, Purpose.UPGRADE);
    // A machine that cannot pull its image keeps its place, and nothing else starts meanwhile.
    const needsNoBudget = machine.spec.ill || machine.spec.error !== "";
    if (needsNoBudget || started.length + admitted.length < limit) admitted.push(machine);
  }
  return admitted;
}
