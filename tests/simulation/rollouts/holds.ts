// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the table in which the user holds a rollout. The quotes are from the manual. @module */

import type { Machine } from "../world/machine.ts";
import { type Cell, GATE_MS, itemAt, STOPPED_MS } from "./cell.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CONTROL_PLANES_FIRST } from "./operations.ts";

/** "A pause stops it before its next step." */
export async function isPaused(cell: Cell): Promise<void> {
  await cell.start();
  await cell.reaches(1);
  await cell.site.user.pause();
  await cell.spares(cell.machines, STOPPED_MS);
  await cell.site.user.resume();
  await cell.continues();
}

/** The machine of `pause --except` "receives changes as a canary", although it is not next in the order. */
export async function hasException(cell: Cell): Promise<void> {
  const { name, site: { user, controlPlanes, workers } } = cell;
  const canary = itemAt(CONTROL_PLANES_FIRST.includes(name) ? controlPlanes : workers, -1);
  if (name === "CA rotation") {
    // Nothing cancels a rotation that has begun, so it does not begin during a pause.
    await cell.start();
    await cell.reaches(1);
    await user.pause(canary);
  } else {
    await user.pause(canary);
    await cell.start();
  }
  await cell.spares(cell.machines.filter((each) => each !== canary), STOPPED_MS);
  cell.site.expect(`${canary.id} gets the change`, cell.has(canary) && !cell.isCordoned(canary));
  await user.resume();
  await cell.continues();
}

/** "A locked worker is not changed", and is skipped. "In a locked cluster, no machine is changed." */
export async function isLocked(cell: Cell): Promise<void> {
  const { site, site: { user } } = cell;
  const locked = itemAt(site.workers, 0);
  await user.setLock(locked, true);
  await cell.start();
  await cell.reaches(1);
  await user.setLock("cluster", true);
  await cell.spares(cell.machines, STOPPED_MS);
  await user.setLock("cluster", false);
  await cell.reachesAll(cell.machines.filter((each) => each !== locked));
  await site.pass(GATE_MS);
  site.expect(`${locked.id} gets no call`, cell.untouched.includes(locked));
  await user.setLock(locked, false);
  await cell.reachesAll();
}

/** "A machine that has started finishes after its window closes", and the others wait for the next one. */
export async function windowCloses(cell: Cell): Promise<void> {
  const { site, site: { user, calls } } = cell;
  await user.openWindow(60 * MINUTE_MS);
  await cell.start();
  await site.until("a machine starts", () => calls.all.length > 0);
  const { machine: first } = itemAt(calls.all, 0);
  await user.openWindow(1_000);
  await cell.stopsAfter(first, STOPPED_MS);
  site.expect(`${first.id} finishes`, cell.has(first) && !cell.isCordoned(first));
  await user.openWindow(60 * MINUTE_MS);
  await cell.continues();
}

/**
 * One worker is out of service before the rollout, and one after its change. "Its absence fails no
 * patch or upgrade. It gets missed changes when it runs again." A CA rotation waits for it.
 */
export async function isOutOfService(cell: Cell): Promise<void> {
  const { site, site: { user } } = cell;
  const switchOff = async (machine: Machine): Promise<void> => {
    await user.takeOutOfService(machine);
    await site.until(`${machine.id} is shut down`, () => machine.stage === "off", STOPPED_MS);
    await site.pass(GATE_MS);
  };
  const absent = itemAt(site.workers, 0);
  // It "still uses the disruption budget", which alone limits the requested reboots of workers.
  await user.setBudget(cell.name === "requested reboot" ? 2 : cell.machines.length);
  await switchOff(absent);
  await cell.start();
  if (cell.name === "CA rotation") {
    await cell.spares(cell.machines, STOPPED_MS);
    await user.returnToService(absent);
    return await cell.reachesAll();
  }
  const present = cell.machines.filter((each) => each !== absent);
  if (cell.name === "requested reboot") {
    // Nobody can request the reboot of a machine that is off, so it misses none.
    return await cell.reachesAll(present);
  }
  await cell.reaches(2, site.workers);
  await switchOff(await cell.reaches(1, site.workers));
  await cell.reachesAll(present);
  await user.returnToService(absent);
  await cell.reachesAll();
  site.expect("no machine is rolled back", cell.changed.every((each) => cell.has(each)));
}
