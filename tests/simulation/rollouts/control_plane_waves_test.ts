// SPDX-License-Identifier: AGPL-3.0-or-later

/** Which changes reach several control planes at once. @module */

import { deepStrictEqual } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { startCluster } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { setOf } from "../world/world.ts";

const LABEL = 'machine: {nodeLabels: {a: "mark-1"}}';

async function start(): Promise<RolloutSite> {
  const site = await startCluster({ controlPlanes: 3, workers: 0 });
  site.stepMs = 1_000;
  return site;
}

function countSlots({ world }: RolloutSite): number {
  return peekResource(world.state, MachineSetSlots, setOf(true))?.spec.slots.length ?? 0;
}

function countHaving({ controlPlanes }: RolloutSite, mark: string): number {
  return controlPlanes.filter(({ config }) => config?.text.includes(mark)).length;
}

/** The numbers of control planes that have had the patch, in the course of its rollout. */
async function rollOut(site: RolloutSite, mark: string, patch: string): Promise<number[]> {
  const counts = new Set<number>();
  await site.user.patch(mark, patch);
  await site.until("all control planes pass", () => {
    counts.add(countHaving(site, mark));
    return counts.has(3) && countSlots(site) === 0;
  }, 10 * MINUTE_MS);
  return [...counts].filter(Boolean);
}

Deno.test("only a change that restarts nothing reaches two control planes at once", async () => {
  await using site = await start();
  deepStrictEqual(await rollOut(site, "mark-1", LABEL), [1, 3]);
  deepStrictEqual(await rollOut(site, "mark-2", "machine: {certSANs: [mark-2]}"), [1, 2, 3]);
});
