// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the history of a machine's configuration changes while the machine is in its cluster.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, many, outside, quiet } from "../../../lib/cosi/inputs.ts";
import type { PlanMany } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigDiff,
} from "../../../resources/config/machine_config.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import { findLastChange } from "../../config/last_change.ts";

const DAY_MS = 86_400_000;
const KEPT_MS = 30 * DAY_MS;
/**
 * Configuration diffs that are kept for a machine. It is low because the whole state is kept in
 * memory.
 *
 * @limit Rollouts
 */
const MAX_KEPT = 50;

const INPUTS = { stored: quiet(many(MachineConfigDiff, LABEL_MACHINE)) };

export function machineConfigDiffsController({ clock }: { readonly clock: Clock }): Controller {
  return defineController({
    name: "config.MachineConfigDiffsController",
    primary: ClusterMachineConfigStatus,
    inputs: { ...INPUTS, nowMs: outside(() => clock.nowMs()) },
    outputs: MachineConfigDiff,
    primaryLabel: LABEL_MACHINE,
    keepsPrimary: false,
    plan: planMachineConfigDiffs,
  });
}

/** Adds the latest diff and deletes the oldest diffs. */
export function planMachineConfigDiffs(
  status: Resource<typeof ClusterMachineConfigStatus>,
  { stored, nowMs }: FactsOf<typeof INPUTS> & { readonly nowMs: number },
): PlanMany<typeof MachineConfigDiff> {
  const { id: machine, labels, created } = status.metadata;
  const diffs = new Map(stored.map(({ metadata, spec }) => [metadata.id, spec.diff]));
  const last = findLastChange(status);
  if (last !== undefined) diffs.set(`${machine}-${last.time}`, last.diff);
  // Diffs that are older than the status belong to an earlier cluster.
  const fromMs = Math.max(nowMs - KEPT_MS, Number(created?.seconds ?? 0) * 1000);
  const kept = [...diffs].filter(([id]) => Date.parse(id.slice(machine.length + 1)) >= fromMs)
    .slice(-MAX_KEPT);
  return {
    kind: "write",
    outputs: new Map(kept.map(([id, diff]) => [id, { labels, spec: { diff } }])),
    ...(kept.length === 0 ? {} : { retryAfterMs: DAY_MS }),
  };
}
