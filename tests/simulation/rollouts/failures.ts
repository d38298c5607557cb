// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the table in which a changed machine fails. The quotes are from the manual. @module */

import type { Machine } from "../world/machine.ts";
import { type Cell, NEXT_MS, STARTING_MS, STOPPED_MS } from "./cell.ts";
import { MINUTE_MS } from "../world/site.ts";

/** A kubelet that fails now and then is unhealthy at the end of each period. */
export const FLAPPING = { periodMs: 90_000, unhealthyMs: 15_000 } as const;

/** Longer than the health gate of a machine that did not reboot. */
const TIMED_OUT_MS = 6 * MINUTE_MS;

/** Longer than the server waits for a machine that is not back. */
const GIVEN_UP_MS = 18 * MINUTE_MS;

/** Whether such a kubelet is unhealthy at this age. */
export function isInBadPhase(ageMs: number): boolean {
  return ageMs % FLAPPING.periodMs >= FLAPPING.periodMs - FLAPPING.unhealthyMs;
}

/** The machine stays ready, so the disruption budget cannot stop the rollout in place of the gate. */
function breakByChange(cell: Cell, victim: Machine): void {
  cell.site.lacksNetwork = (machine) => machine === victim && cell.runs(machine);
}

/** What follows the stop of a rollout. */
async function expectOutcome(
  cell: Cell,
  victim: Machine,
  when: "in the gate" | "later",
): Promise<void> {
  const { site, name } = cell;
  // An inert setting "cannot break a machine", so the manual neither promises nor rules out its rollback.
  if (name === "inert patch") return;
  const isPatch = name === "plain patch" || name === "patch that reboots";
  if (isPatch && when === "later") {
    return site.expect("a late NetworkUnavailable is only reported", cell.has(victim));
  }
  if (isPatch) {
    const { untouched } = cell;
    await site.until(`${victim.id} is rolled back`, () => !cell.has(victim), NEXT_MS);
    // "The patch is then held."
    return await cell.spares(untouched, STOPPED_MS);
  }
  // "Upgrades, CA rotations and secret values are not rolled back."
  site.expect("no machine is rolled back", cell.changed.every((each) => cell.has(each)));
  // "The upgrade continues by itself if the machine recovers."
  site.isUnhealthy = site.lacksNetwork = () => false;
  await cell.reaches(1, cell.untouched);
}

/** "Each changed machine must pass the health gate before others follow." */
export async function failsAtOnce(cell: Cell): Promise<void> {
  await cell.start();
  const victim = await cell.reaches(1, cell.site.workers);
  cell.site.isUnhealthy = (machine) => machine === victim && cell.runs(machine);
  if (cell.name === "patch that reboots") {
    // After a boot, an unhealthy kubelet looks like a slow one, and a timeout causes no rollback.
    await cell.site.until(`${victim.id} boots`, () => cell.runs(victim));
    victim.components?.breakKubelet();
  }
  await cell.stopsAfter(victim, TIMED_OUT_MS);
  await expectOutcome(cell, victim, "in the gate");
}

/** "No further machine starts while a changed machine is unhealthy, even if it passed the gate earlier." */
export async function failsLate(cell: Cell): Promise<void> {
  await cell.start();
  const victim = await cell.reaches(1, cell.site.workers);
  const second = await cell.reaches(2, cell.site.workers);
  breakByChange(cell, victim);
  await cell.stopsAfter(second);
  await expectOutcome(cell, victim, "later");
}

/**
 * "A check that recovers and soon fails again counts as failed." A small cluster would be done before
 * the second failure, so the rollout spans two maintenance windows.
 */
export async function failsNowAndThen(cell: Cell): Promise<void> {
  const { site, site: { world, user } } = cell;
  await cell.start();
  const victim = await cell.reaches(1, site.workers);
  await cell.reaches(2, site.workers);
  await user.openWindow(0);
  const sinceMs = world.nowMs;
  site.isUnhealthy = (machine) =>
    machine === victim && cell.runs(machine) && isInBadPhase(world.nowMs - sinceMs);
  await site.pass(4.2 * FLAPPING.periodMs);
  await user.openWindow(60 * MINUTE_MS);
  await cell.spares(cell.untouched, 2 * FLAPPING.periodMs);
}

/** A machine of the set that is ahead fails after its gate. The rollout "then stops in all sets". */
export async function failsInAnotherSet(cell: Cell): Promise<void> {
  const { workers, controlPlanes } = cell.site;
  await cell.start();
  await cell.reaches(1, controlPlanes);
  const worker = await cell.reaches(2, workers);
  const areControlPlanesDone = controlPlanes.every((each) => cell.has(each));
  if (areControlPlanesDone) {
    breakByChange(cell, await cell.reaches(1, controlPlanes));
    return await cell.stopsAfter(worker);
  }
  breakByChange(cell, await cell.reaches(1, workers));
  await cell.site.pass(STARTING_MS);
  await cell.spares(cell.untouched.filter(({ isControlPlane }) => isControlPlane), STOPPED_MS);
}

/**
 * An unreachable worker stops holding the rollout only "if another worker has passed the gate with the
 * same change". After its lock, the change "is then tried on another worker".
 */
export async function neverReturns(cell: Cell): Promise<void> {
  const { site } = cell;
  await cell.start();
  const victim = await cell.reaches(1, site.workers);
  site.world.fault("dead", victim.id);
  victim.isDead = true;
  victim.cutPower(Infinity);
  await cell.stopsAfter(victim, GIVEN_UP_MS);
  await site.user.setLock(victim, true);
  await cell.reaches(2, site.workers);
}
