// SPDX-License-Identifier: AGPL-3.0-or-later

/** The simulations `rollout` and `bad-change`: random patches in the cluster of `life.ts`. @module */

import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../../controllers/safety/evidence/testing.ts";
import { PROBE_KINDS } from "../../../lib/lang/probe_kinds.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { CLUSTER } from "../world/world.ts";
import type { SimulationResult } from "../simulation.ts";
import { startLife, type WorkerOptions } from "./life.ts";
import type { RolloutSite } from "../world/site.ts";

/** Every fourth seed has waves. Only a set of 20 has waves of changes that are not inert. */
function wavesOf(seed: number): WorkerOptions {
  return seed % 4 === 1 ? { hasWaves: true, workers: seed % 16 === 13 ? 20 : 6 } : {};
}

/** Runs one seed. */
export async function simulateRollout(seed: number, steps = 150): Promise<SimulationResult> {
  await using life = await startLife(seed, wavesOf(seed));
  for (let step = 0; step < steps; step++) await life.step();
  await life.rest();
  return life.site.resultOf(seed);
}

/**
 * A change breaks a component, perhaps in the middle of another rollout, and stays for minutes. At most
 * one control plane and `maxParallelism` workers may ever run it, and its revert must heal the cluster.
 * With an even seed the workers have no update strategy, and only their canary may run it.
 *
 * @param hasEvidence False shows the health gate only healthy components, so that it relies on Talos's "ready".
 */
export async function simulateBadChange(
  seed: number,
  steps = 150,
  { hasEvidence = true } = {},
): Promise<SimulationResult> {
  await using life = await startLife(seed, { hasCanary: seed % 2 === 0, ...wavesOf(seed) });
  const { site, site: { world: { chance } } } = life;
  if (!hasEvidence) await hideEvidence(site);
  life.breakRate = life.revertRate = 0;
  life.changeRate = chance.pick([0, 0, 0.01]);
  if (chance.happens(0.4)) await life.change();
  for (let step = chance.below(50); step > 0; step--) await life.step();
  await life.breakComponent();
  for (let step = 0; step < steps; step++) await life.step();
  await life.rest();
  return site.resultOf(seed);
}

async function hideEvidence(site: RolloutSite): Promise<void> {
  await site.stopServer();
  await site.user.edit(ClusterMaintenance, CLUSTER, { skippedProbes: [...PROBE_KINDS] });
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: { ...ports.talos, ...HEALTHY_TALOS },
    kubernetes: { ...ports.kubernetes, ...HEALTHY_KUBERNETES },
  });
}
