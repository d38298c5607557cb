// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Everything that takes a machine down, together, on a cluster with replicated volumes.
 *
 * A user starts operations, pauses and locks at random, while machines, networks and the server fail.
 * `oracle.ts` judges every destructive call. Then the faults stop. Every operation must finish,
 * be held, or call for a person within its deadline, and the printed remedies must then end it.
 *
 * @module
 */

import { explainCluster } from "../../../server/view/explain/cluster.ts";
import type { SimulationResult } from "../simulation.ts";
import { Advice } from "./advice.ts";
import { writeTooSmallSize } from "./bare_sizes.ts";
import { createCluster } from "./cluster.ts";
import { disturb, endFaults, startOperation, undoSomething } from "./events.ts";
import { operateWithoutFaults } from "./faultless.ts";
import { listUnfinished, listUnreverted } from "./progress.ts";

import { EndlessRun, Site } from "./site.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER, STEP_MS } from "../world/world.ts";
import type { Commands } from "./commands.ts";
import { drawScenario } from "./scenarios.ts";
import { ROW_EVENTS } from "./coverage.ts";
import { deleteCluster, restoreEtcd } from "./last_operations.ts";
import { failAtOnce, failLater } from "./rollbacks.ts";
import { releasesOfSeed } from "../world/versions.ts";

/** The default progress deadline, and the time in which the user sees the call and reacts. */
const DEADLINE_MS = 30 * MINUTE_MS;
const REACTION_MS = 8 * MINUTE_MS;

/** A run that keeps changing machines for this long never ends. */
const ENDLESS_MS = 180 * MINUTE_MS;

/** The steps become longer when nothing has changed for this long, because they only poll. */
const IDLE_MS = 2 * MINUTE_MS;

/** The share of the seeds in which nothing fails. */
const FAULTLESS_SHARE = 0.1;

/** More steps than all commands and the rest take together. */
const SPARE_STEPS = 10_000;

/** Runs one seed, with faults for this many steps. */
export async function simulateSafety(seed: number, steps = 120): Promise<SimulationResult> {
  await using site = new Site(seed, { talos: releasesOfSeed(seed) });
  site.stepsLeft = steps + SPARE_STEPS;
  const { world, world: { chance } } = site;
  const run = new Run(site);
  await createCluster(site, {
    hasHooks: chance.happens(0.3),
    ...chance.happens(0.3) &&
      {
        applications: [
          "orphan",
          chance.pick(["slow", "store", "leader", "pair", "ingress", "broken"]),
        ],
      },
  });
  try {
    world.lagRate = chance.pick([0, 0, 0.1]);
    if (chance.happens(FAULTLESS_SHARE)) await operateWithoutFaults(site, steps);
    else await run.disturb(steps);
    await run.rest();
    site.isFaultless = false;
    const lastOperation = world.problems.length === 0 ? world.profile.lastOperation : "none";
    if (lastOperation === "none" && world.problems.length === 0) await writeTooSmallSize(site);
    if (lastOperation === "deletion") await deleteCluster(site, run.advice);
    if (lastOperation === "etcd restore") {
      await restoreEtcd(site);
      await run.rest();
    }
  } catch (error) {
    if (!(error instanceof EndlessRun)) throw error;
    world.violate("progress", error.message);
  }
  if (world.problems.length > 0) world.note(await run.describeEnd());
  const { problems, trace, counts } = world;
  return { seed, problems, trace, counts, required: ROW_EVENTS };
}

class Run {
  readonly #site: Site;
  readonly advice: Advice;

  constructor(site: Site) {
    this.#site = site;
    this.advice = new Advice(site);
  }

  async disturb(steps: number): Promise<void> {
    const { world, membership, backups } = this.#site;
    const { chance } = world;
    for (let step = 0; step < 6; step++) await this.#step(2 * STEP_MS);
    const rate = chance.pick([0.015, 0.03, 0.05]);
    const crashRate = chance.pick([0, 0, 0.03]);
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
      if (chance.happens(crashRate)) this.#site.server?.crashAfter(chance.below(12));
      if (chance.happens(0.02)) world.lossRate = world.slowRate = 0;
      await this.#step();
    }
  }

  async rest(): Promise<void> {
    const { world, membership } = this.#site;
    world.note("the faults stop");
    membership.crashRate = 0;
    endFaults(world);
    const startMs = world.changedMs = world.advancedMs = world.nowMs;
    const liftMs = startMs + world.chance.pick([0, 0, 3 * MINUTE_MS]);
    while (world.problems.length === 0) {
      const idleMs = world.nowMs - world.changedMs;
      await this.#step(idleMs > IDLE_MS ? 6 * STEP_MS : 2 * STEP_MS);
      if (!this.advice.liftsHolds && world.nowMs >= liftMs) await this.#endMaintenance();
      await this.advice.follow();
      const unfinished = listUnfinished(this.#site);
      if (unfinished.length === 0 && this.advice.liftsHolds) return;
      const invariant = this.#findStall(world.nowMs - startMs);
      if (invariant !== undefined) world.violate(invariant, unfinished.join(", "));
    }
  }

  /** The user ends the pauses and locks. Some forget the machines that they have drained. */
  async #endMaintenance(): Promise<void> {
    const { world, user } = this.#site;
    if (user.holds.has("lock")) await user.holds.lift("lock");
    for (const hold of user.holds.all) await user.holds.lift(hold);
    this.advice.liftsHolds = true;
    if (world.chance.happens(0.3)) return;
    for (const machine of world.machines) {
      if (user.wantsDrained(machine)) await user.withdraw(machine);
    }
  }

  /** The invariant that the unfinished operations violate, if they have had their time. */
  #findStall(restedMs: number): string | undefined {
    const { nowMs, advancedMs, profile } = this.#site.world;
    // The windows hold every operation for half of the time.
    const deadlineMs = profile.hasWindows ? 2 * DEADLINE_MS : DEADLINE_MS;
    if (restedMs > ENDLESS_MS) return "endless";
    if (nowMs - advancedMs <= deadlineMs + REACTION_MS) return undefined;
    if (listUnreverted(this.#site).length > 0) return "revert";
    return this.advice.isCalled ? "remedy" : "deadline";
  }

  /** What the server says at the end of a failed run. */
  async describeEnd(): Promise<string> {
    const { world, server } = this.#site;
    if (server?.isDead !== false) return "";
    const problems = await explainCluster(world.state, CLUSTER, world.serverClock.nowMs());
    return [
      ...server.waits.filter(({ code }) => code !== "NotApplicable")
        .map(({ controller, id, code, reason }) => `${controller} ${id}: ${code}: ${reason}`),
      ...problems.map(({ code, severity, reason, causedBy, remedies }) =>
        `explain: ${code} (${severity}): ${reason} => ${
          causedBy || remedies.map(({ command, action }) => command || action).join("; ")
        }`
      ),
    ].join("\n");
  }

  async #step(ms = STEP_MS): Promise<void> {
    await this.#site.step(ms);
    await this.#site.backups.followReport();
  }
}
