// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A change that breaks a component, in the cluster of `rollout.ts`, repeatable by its seed.
 *
 * The change may arrive in the middle of another rollout. It stays for minutes, through further changes,
 * lost calls and kills of the server. At most one control plane and at most `maxParallelism` workers may
 * ever run it, and its revert must heal the cluster. With an even seed the workers have no update
 * strategy, and only their canary may run it. The same holds for every fourth seed, which has waves.
 *
 * @module
 */

import { Life, wavesOf } from "./rollout.ts";
import type { SimulationResult } from "./simulation.ts";

export interface BadChangeOptions {
  /** False shows the health gate only healthy components, so that it relies on Talos's "ready". */
  readonly hasEvidence?: boolean;
}

/** Runs one seed. */
export async function simulateBadChange(
  seed: number,
  steps = 300,
  { hasEvidence = true }: BadChangeOptions = {},
): Promise<SimulationResult> {
  const life = new Life(seed, { hasCanary: seed % 2 === 0, ...wavesOf(seed) });
  const { fleet } = life;
  fleet.hasEvidence = hasEvidence;
  life.breakRate = life.revertRate = 0;
  life.changeRate = fleet.chance.pick([0, 0, 0.005]);
  await life.begin();
  try {
    if (fleet.chance.happens(0.4)) await life.change();
    for (let step = fleet.chance.below(100); step > 0; step--) await life.step();
    await life.breakComponent();
    for (let step = 0; step < steps; step++) await life.step();
    fleet.note("rest");
    const problems = await life.rest();
    return { seed, problems: [...fleet.violations, ...problems], trace: fleet.trace };
  } finally {
    await fleet.close();
  }
}
