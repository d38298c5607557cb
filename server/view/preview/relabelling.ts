// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts how changed machine labels affect the machine sets that select machines by class.
 *
 * @module
 */

import { findDemand, listMisfits } from "../../../controllers/clusters/allocation/candidates.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineLabel, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  changesToTypes,
  counted,
  derive,
  type Effect,
  type PreviewContext,
  readerOf,
} from "./context.ts";

/**
 * Applies the labels to the overlay's machine statuses, and returns the sets that a free machine
 * now matches.
 */
export async function relabel(
  context: PreviewContext,
): Promise<{ sets: string[]; predicted: Effect[] }> {
  const { before, after } = context;
  const free: Record<"from" | "to", Readonly<Record<string, string>>>[] = [];
  const homes = new Set<string>();
  for (const { ref } of changesToTypes(context, MachineLabel)) {
    await context.pause();
    const status = peekResource(before, MachineStatus, ref.id);
    if (status === undefined) continue;
    const [from, given] = [status.metadata.labels, before.peek(ref)?.metadata.labels ?? {}];
    const kept = Object.fromEntries(
      Object.entries(from).filter(([key]) => !Object.hasOwn(given, key)),
    );
    const to = { ...status.spec.imageLabels, ...kept, ...after.peek(ref)?.metadata.labels };
    derive(after, MachineStatus, ref.id, { spec: status.spec, labels: to });
    const home = from[LABEL_MACHINE_SET];
    if (home === undefined) free.push({ from, to });
    else homes.add(home);
  }
  const [sets, predicted]: [string[], Effect[]] = [[], []];
  for (const set of free.length + homes.size === 0 ? [] : listResources(after, MachineSet)) {
    await context.pause();
    const { id, labels } = set.metadata;
    const demand = await findDemand(set, readerOf(after));
    if (demand === undefined) continue;
    if (
      free.some(({ from, to }) =>
        labelsMatch(demand.queries, to) && !labelsMatch(demand.queries, from)
      )
    ) sets.push(id);
    if (!homes.has(id)) continue;
    const known = new Set(await listMisfits(demand, readerOf(before)));
    const machines = (await listMisfits(demand, readerOf(after))).filter((each) =>
      !known.has(each)
    );
    const text = `${
      counted(machines)
    } will no longer fit the class of ${id}, and will stay until that set shrinks.`;
    if (machines.length > 0) {
      predicted.push({ ref: refOf(Cluster, labels[LABEL_CLUSTER] ?? ""), machines, text });
    }
  }
  return { sets, predicted };
}
