// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for an exceeded progress deadline, if its cause has none of its own. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { commandRemedy, type Loss, type Remedy } from "../../../resources/reasons/remedy.ts";
import { ProgressDeadlineStatus } from "../../../resources/rollout/rollout.ts";
import { undoByKeys } from "./changes.ts";
import { endDrains, repairMachines } from "./machines.ts";
import { cancelRemovals, cancelReplacements, releaseLeaving } from "./membership.ts";
import type { Situation } from "./situation.ts";
import { adviseLateStage } from "./staged_upgrades.ts";

const REBOOTS: Loss = { loss: "change", loses: "the remaining reboots" };

/** Repairs the awaited machines that are down, or withdraws the operations that are late. */
export async function adviseOverdue(situation: Situation): Promise<Remedy[]> {
  const { reader, cluster, machines, named } = situation;
  const timers = peekResource(reader, ProgressDeadlineStatus, cluster)?.spec.operations ?? [];
  const late = timers.filter(({ isExceeded }) => isExceeded);
  const isRebooting = late.some(({ kind }) => kind === "reboot");
  const awaited = { ...situation, machines: named.length > 0 ? named : machines };
  const forMachinesOf = (wanted: string): Situation => ({
    ...situation,
    machines: late.flatMap(({ kind, steps }) => kind === wanted ? Object.keys(steps) : [])
      .flatMap((id) => reader.findMachine(id) ?? []),
  });
  const leaving = forMachinesOf("leave");
  const cancelReboots = ["rollout", "undo", `${cluster}/reboot`];
  return [
    ...await repairMachines(awaited),
    ...undoByKeys(situation, late.map(({ key }) => key)),
    ...isRebooting ? [commandRemedy("Cancel the reboots.", cancelReboots, REBOOTS)] : [],
    ...late.flatMap(({ kind, rollout }) =>
      kind === "staged" ? adviseLateStage(situation, rollout) : []
    ),
    ...endDrains(forMachinesOf("drain")),
    ...cancelRemovals(leaving),
    ...cancelReplacements(leaving),
    ...await releaseLeaving(leaving),
  ];
}
