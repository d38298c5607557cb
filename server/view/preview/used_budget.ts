// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns that a change cannot begin, because other machines use up the disruption budget. @module */

import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { isReady } from "../../../resources/machine/machine_state.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { listDrained, subcommandToEndDrain } from "../../../resources/maintenance/drains.ts";
import type { Effect } from "./context.ts";

/** The warning for the effects that take machines of one cluster down; absent if they can begin. */
export function warnOfUsedBudget(
  state: StateView,
  cluster: string,
  effects: readonly Pick<Effect, "disruption" | "machines">[],
): string | undefined {
  const budget = peekResource(state, ClusterDisruptions, cluster)?.spec;
  // The user continues without a machine that is locked or removed.
  const counts = (id: string): boolean => {
    const node = state.peek(refOf(MachineSetNode, id))?.metadata;
    return node?.phase === "running" && machineLockOf(node) === undefined;
  };
  const granted = new Set(budget?.grants.map(({ machine }) => machine));
  const drained = listDrained(budget).filter(counts);
  const down = listResources(state, ClusterMachineStatus, { [LABEL_CLUSTER]: cluster })
    .filter((member) => ANNOTATION_WAS_READY in member.metadata.annotations && !isReady(member))
    .map(({ metadata }) => metadata.id).filter((id) => !granted.has(id) && counts(id));
  const unavailable = new Set([...drained, ...down]);
  const isHeld = effects.some(({ disruption, machines = [] }) =>
    disruption && unavailable.size >= disruption.limit &&
    machines.some((id) => !unavailable.has(id))
  );
  if (!isHeld) return undefined;
  const nameOf = (id: string) => peekResource(state, MachineStatus, id)?.spec.network?.hostname;
  const describe = (ids: readonly string[], condition: string): string[] =>
    ids.length === 0 ? [] : [`${withHostNames(listedNames(ids), nameOf)} (${condition})`];
  const causes = [...describe(drained, "drained on request"), ...describe(down, "not ready")];
  const [first] = drained;
  const subcommand = subcommandToEndDrain(peekResource(state, ClusterMachineStatus, first ?? ""));
  return `The rollout will wait, because the disruption budget of ${cluster} is used up by ${
    causes.join(" and ")
  }${first === undefined ? "" : `; "${ctl("machine", subcommand, first)}" ends the drain`}.`;
}
