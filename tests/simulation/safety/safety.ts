// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Everything that takes a machine down, together, on a cluster with replicated volumes.
 *
 * A user starts operations, pauses and locks at random, while machines, networks and the server fail.
 * `oracle.ts` judges every destructive call. Then the faults stop, and `progress.ts` requires that
 * every operation ends.
 *
 * @module
 */

import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import type { SimulationResult } from "../simulation.ts";
import { Advice } from "./advice.ts";
import { createCluster } from "./cluster.ts";
import { disturb, endFaults, finishHardwareWork, startOperation, undoSomething } from "./events.ts";
import { listUnfinished, listUnreverted } from "./progress.ts";

import { EndlessRun, Site } from "./site.ts";
import { STEP_MS } from "../world/world.ts";
import type { Commands } from "./commands.ts";
import { drawScenario } from "./scenarios.ts";
import { ROW_EVENTS } from "./coverage.ts";
import { deleteCluster, restoreEtcd } from "./last_operations.ts";
import { failAtOnce, failLater } from "./rollbacks.ts";

/** A run is stuck if nothing changes for this long, which is more than the longest timeout in it. */
const STUCK_MS = 20 * 60_000;

/** A run that keeps changing machines for this long never ends. */
const ENDLESS_MS = 120 * 60_000;

/** More steps than all commands and the rest take together. */
const SPARE_STEPS = 10_000;

/** Runs one seed, with faults for this many steps. */
export async function simulateSafety(seed: number, steps = 120): Promise<SimulationResult> {
  await using site = new Site(seed);
  site.stepsLeft = steps + SPARE_STEPS;
  const { world, user } = site;
  const run = new Run(site);
  await createCluster(world, user);
  try {
    await run.disturb(steps);
    await run.rest();
    const lastOperation = world.problems.length === 0 ? world.profile.lastOperation : "none";
    if (lastOperation === "deletion") await deleteCluster(site);
    if (lastOperation === "etcd restore") {
      await restoreEtcd(site);
      await run.rest();
    }
  } catch (error) {
    if (!(error instanceof EndlessRun)) throw error;
    world.violate("progress", error.message);
  }
  for (
    const { controller, id, code, reason } of world.problems.length > 0 && site.server?.waits || []
  ) {
    if (code !== "NotApplicable") world.note(`${controller} ${id}: ${code}: ${reason}`);
  }
  if (world.problems.length > 0) { for (const line of run.advice.lines) world.note(line); }
  const { problems, trace, counts } = world;
  return { seed, problems, trace, counts, required: ROW_EVENTS };
}

class Run {
  readonly #site: Site;
  readonly advice: Advice;
  /** The items that wait, with their reason codes. */
  #waiting = new Set<string>();

  constructor(site: Site) {
    this.#site = site;
    this.advice = new Advice(site);
  }

  async disturb(steps: number): Promise<void> {
    const { world, membership, backups } = this.#site;
    const { chance } = world;
    for (let step = 0; step < 6; step++) await this.#step(true);
    const rate = chance.pick([0.015, 0.03, 0.05]);
    let scenario: Commands | undefined;

    world.renameRate = chance.pick([0, 0.02, 0.1]);
    const endMs = world.nowMs + steps * STEP_MS;
    if (!world.profile.hasWindows && chance.happens(0.15)) {
      await chance.pick([failAtOnce, failAtOnce, failLater])(this.#site);
    }
    membership.crashRate = 0.12;
    const isOver = (): boolean => world.nowMs >= endMs && scenario === undefined;
    for (let step = 0; !isOver() && world.problems.length === 0; step++) {
      if (step === 0 || chance.happens(0.015)) {
        if (scenario === undefined && chance.happens(0.6)) scenario = drawScenario(this.#site);
        else await startOperation(this.#site);
      }
      if (chance.happens(0.2) && (await scenario?.next())?.done) scenario = undefined;
      if (step === 0 || chance.happens(0.1)) backups.take();
      if (chance.happens(0.0007)) await backups.restore();
      if (chance.happens(0.04)) await undoSomething(this.#site);
      // The moments between a check and its call matter most, and follow a change.
      const isBusy = world.nowMs - world.changedMs <= 2 * STEP_MS;
      if (chance.happens(isBusy ? 3 * rate : rate)) await disturb(this.#site);
      if (chance.happens(0.02)) world.lossRate = world.slowRate = 0;
      await this.#step();
    }
  }

  async rest(): Promise<void> {
    const { world, user, membership } = this.#site;
    world.note("the faults stop");
    membership.crashRate = 0;
    endFaults(world);
    // Most users notice a bad change themselves. The others wait until the server says so.
    if (world.chance.happens(0.9)) {
      await user.patches.revert();
      await user.upgrade();
    }
    const startMs = world.changedMs = world.nowMs;
    const switchOnMs = startMs + world.chance.pick([0, 120_000]);
    while (world.problems.length === 0) {
      await this.#step(true);
      if (world.nowMs >= switchOnMs) await finishHardwareWork(this.#site);
      const unfinished = listUnfinished(this.#site);
      if (unfinished.length === 0) return;
      if (world.nowMs - world.changedMs < STUCK_MS && world.nowMs - startMs < ENDLESS_MS) continue;
      world.violate(
        listUnreverted(this.#site).length > 0 ? "revert" : "progress",
        unfinished.join(", "),
      );
    }
  }

  async #step(isAtRest = false): Promise<void> {
    // Without faults there are no races to find, and longer steps save half of the polls.
    await this.#site.step(isAtRest ? 2 * STEP_MS : STEP_MS);
    await this.#site.backups.followReport();
    this.#countWaits();
    if (isAtRest) await this.advice.follow();
  }

  /** Counts each wait once. */
  #countWaits(): void {
    const { world } = this.#site;
    const [before, now] = [this.#waiting, new Set<string>()];
    for (const wait of this.#site.server?.waits ?? []) {
      const { controller, id, code, state, reason } = wait;
      if (state === "stopped") world.violate("fatal", `${controller} ${id}: ${reason}`);
      if (code in EngineReason) continue;
      const key = `${controller} ${id} ${code}`;
      if (!before.has(key)) {
        const isDrained =
          peekResource(world.state, MachineDisruption, id)?.spec.step === Step.READY;
        world.record(`wait: ${code}${isDrained ? ", once admitted" : ""}`, `${id}: ${reason}`);
      }
      now.add(key);
    }
    this.#waiting = now;
  }
}
