// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user reads `explain` when the server calls for a person, and follows one printed remedy. @module */

import { listResources } from "../../../lib/cosi/typed.ts";
import { hasEnded, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { explainCluster } from "../../../server/view/explain/cluster.ts";
import { CLUSTER } from "../world/world.ts";
import { listUnreverted } from "./progress.ts";
import { carryOut, type Problem } from "./remedies.ts";
import type { Site } from "./site.ts";

const READ_EVERY_MS = 60_000;

/** No run has so many problems of one kind. */
const MAX_REMEDIES = 12;

/** The problems that only say that a pause, a lock or a window holds an operation. */
const HOLDS = [
  "AllClustersPaused",
  "ClusterLocked",
  "ClusterPaused",
  "MachineLocked",
  "OutsideMaintenanceWindow",
  "RolloutPaused",
  "StagedUpgradePaused",
];

/** A revert must reach a broken machine even if the user leaves these problems alone. */
const NO_EXCUSE_FOR_A_REVERT = [
  "DisruptionBudgetExhausted",
  "DrainUsesBudget",
  "HealthCheckFailed",
  "UpgradeCheckFailed",
  "DrainBlockedByPDB",
  "DrainTimedOut",
];

function isCall({ severity }: { readonly severity: string }): boolean {
  return severity === "actionRequired";
}

/** The user, once the faults have stopped. */
export class Advice {
  /** Whether the server called for a person when the user last looked. */
  isCalled = false;
  /** Whether the user has decided to end every pause and lock. */
  liftsHolds = false;
  readonly #site: Site;
  /** The user leaves a call alone for this long, in which the server may end the problem itself. */
  readonly #delayMs: number;
  #calledMs = Infinity;
  #readMs = 0;

  constructor(site: Site) {
    this.#site = site;
    this.#delayMs = site.world.chance.pick([0, 0, 0, 4 * READ_EVERY_MS]);
  }

  async follow(): Promise<void> {
    const [site, { world, server }] = [this.#site, this.#site];
    if (server === undefined || world.nowMs - this.#readMs < READ_EVERY_MS) return;
    this.#readMs = world.nowMs;
    // The same answer as that of the CLI, at a small part of its cost.
    const staged = listResources(world.state, StagedUpgrade).filter(({ spec }) => !hasEnded(spec));
    const refs = staged.map(({ metadata }) => metadata);
    const listed = await explainCluster(world.state, CLUSTER, world.serverClock.nowMs(), refs);
    this.isCalled = listed.some(isCall);
    for (const call of listed.filter(isCall)) site.judgeCall(call);
    this.#calledMs = this.isCalled ? Math.min(this.#calledMs, world.nowMs) : Infinity;
    const isHeld = this.liftsHolds && listed.some(({ code }) => HOLDS.includes(code));
    const isDue = world.nowMs - this.#calledMs >= this.#delayMs;
    if (!isHeld && !isDue) return;
    const problems = await this.#read(CLUSTER);
    for (const { id } of refs) problems.push(...await this.#read("stagedupgrade", id));
    const holds = problems.filter(({ code }) => HOLDS.includes(code));
    if (this.liftsHolds && await followFirst(site, holds) || !isDue) return;
    const waitsForRevert = listUnreverted(site).length > 0;
    const others = problems.filter((problem) =>
      !holds.includes(problem) && !(waitsForRevert && NO_EXCUSE_FOR_A_REVERT.includes(problem.code))
    );
    await followFirst(site, others) || await followFirst(site, others.filter(isCall), true);
  }

  async #read(...target: string[]): Promise<Problem[]> {
    const output = await this.#site.ctl(["explain", ...target, "-o", "json"]);
    if (output !== undefined) return JSON.parse(output).problems;
    this.#site.world.violate("advice", "explain fails");
    return [];
  }
}

/** Returns whether a remedy was possible. */
async function followFirst(
  site: Site,
  problems: readonly Problem[],
  isLastResort = false,
): Promise<boolean> {
  for (const problem of problems) {
    for (const remedy of problem.remedies) {
      if (!await carryOut(site, { ...remedy, problem, isLastResort })) continue;
      const [{ world }, kind] = [site, `advice: ${problem.code}`];
      world.record(kind, remedy.command || remedy.description);
      if (world.counts.get(kind) === MAX_REMEDIES) {
        world.violate("remedy", `${problem.code} keeps returning`);
      }
      return true;
    }
  }
  return false;
}
