// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user reads `explain`, and follows the first possible remedy of each problem that lasts. @module */

import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { explain } from "./explanation.ts";
import { listUnreverted } from "./progress.ts";
import { carryOut } from "./remedies.ts";
import type { Site } from "./site.ts";

const READ_EVERY_MS = 12_000;

/** A revert must reach a broken machine even if the user leaves these problems alone. */
const NO_EXCUSE_FOR_A_REVERT = [
  "DisruptionBudgetExhausted",
  "DrainUsesBudget",
  "HealthCheckFailed",
  "UpgradeCheckFailed",
  "DrainBlockedByPDB",
  "DrainTimedOut",
];

/** How long the user watches a problem, so that the server can end it by itself. */
function gracePeriodMs(code: string, { user }: Site): number {
  switch (code) {
    case "MachineDrained":
      // The user has asked for the drain, and ends it only when something waits for that.
      return Infinity;
    case "ClusterDiffersAfterRestore":
      // The user follows the whole report of a restore, also while the faults last.
      return Infinity;
    case "MachineDisconnected":
      return user.profile.hasRepair ? 240_000 : 60_000;
    case "MachineUnhealthy":
      return user.profile.hasRepair ? 120_000 : READ_EVERY_MS;
    case "EtcdNoSpace":
    case "ChangeFailedOnCanary":
      return 120_000;
    case "HealthCheckFailed":
    case "UpgradeCheckFailed":
      return 90_000;
    default:
      return READ_EVERY_MS;
  }
}

/** The problems that the user has read. */
export class Advice {
  readonly #site: Site;
  #problems: readonly Obstacle[] = [];
  /** When the user first read each problem, or last acted on it. */
  #sinceMs = new Map<string, number>();
  #readMs = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** The last problems with their remedies, for the trace of a failed run. */
  get lines(): string[] {
    return this.#problems.map(({ code, machine, causedBy, reason, remedies }) =>
      `explain: ${code} ${machine}: ${reason} => ${
        causedBy || remedies.map(({ command, action }) => command || action).join("; ")
      }`
    );
  }

  async follow(): Promise<void> {
    const [site, { world, server }] = [this.#site, this.#site];
    if (server === undefined || world.nowMs - this.#readMs < READ_EVERY_MS) return;
    this.#readMs = world.nowMs;
    this.#problems = await explain(world, server.waits);
    const before = this.#sinceMs;
    this.#sinceMs = new Map();
    for (const problem of this.#problems) {
      const key = `${problem.code} ${problem.machine}`;
      const sinceMs = this.#sinceMs.getOrInsert(key, before.get(key) ?? world.nowMs);
      if (world.nowMs - sinceMs < gracePeriodMs(problem.code, site)) continue;
      if (NO_EXCUSE_FOR_A_REVERT.includes(problem.code) && listUnreverted(site).length > 0) {
        continue;
      }
      if (await followRemedies(site, problem)) this.#sinceMs.set(key, world.nowMs);
    }
  }
}

/** Returns whether a remedy was possible. */
async function followRemedies(site: Site, problem: Obstacle): Promise<boolean> {
  for (const remedy of problem.remedies) {
    if (!await carryOut(site, remedy, problem)) continue;
    site.world.record(`advice: ${problem.code}`, remedy.command || remedy.description);
    return true;
  }
  return false;
}
