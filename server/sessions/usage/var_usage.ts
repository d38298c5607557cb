// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records which machines have a filling `/var`, from the samples of their filesystems. @module */

import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineVarUsage } from "../../../resources/machine/machine_problems.ts";

/** The warning begins before the kubelet's eviction at 85%, and ends lower, so that it does not flap. */
const PERCENT = { watched: 70, cleared: 77, warned: 80, critical: 90 };

/** The usage of `/var` is read this often; from 70% on, six times as often; from 90% on, every minute. @limit Machines */
export const VAR_SAMPLE_MS = 30 * 60_000;

/** The time between two samples. The reply lists every mount of every pod, so it is rarely asked for. */
export function varIntervalMs(percent: number | undefined): number {
  // Somebody is probably freeing space, and waits for the problem to end.
  if (percent !== undefined && percent >= PERCENT.critical) return 0;
  return percent === undefined || percent >= PERCENT.watched ? VAR_SAMPLE_MS / 6 : VAR_SAMPLE_MS;
}

/** Stores the last samples by machine, and deletes the records of machines that have left. */
export async function recordVarUsage(
  state: StateCore,
  percents: ReadonlyMap<string, number>,
): Promise<void> {
  const recorded = new Set(state.snapshot(MachineVarUsage).map(({ metadata }) => metadata.id));
  const filling = percents.entries().filter(([, percent]) => percent >= PERCENT.warned);
  for (const id of recorded.union(new Set(filling.map(([id]) => id)))) {
    const cluster = state.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER];
    const stored = peekResource(state, MachineVarUsage, id);
    // A machine that does not answer keeps its last sample.
    const isOwn = stored?.metadata.labels[LABEL_CLUSTER] === cluster;
    const usedPercent = percents.get(id) ?? (isOwn ? stored?.spec.usedPercent : 0) ?? 0;
    if (cluster === undefined || usedPercent <= PERCENT.cleared) {
      await removeResource(state, MachineVarUsage, id);
    } else {
      const labels = { [LABEL_CLUSTER]: cluster };
      await putResource(state, MachineVarUsage, { id, labels, spec: { usedPercent } });
    }
  }
}
