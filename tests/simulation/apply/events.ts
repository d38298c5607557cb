// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the table for `batuta apply`. The oracle judges each exit besides. @module */

import { REPLICATED } from "../../support/applications/manifests.ts";
import { deployApplications } from "../applications/deployment.ts";
import { Cell, GATE_MS, itemAt, NEXT_MS } from "../rollouts/cell.ts";
import { CONTROL_PLANES_FIRST } from "../rollouts/operations.ts";
import type { Machine } from "../world/machine.ts";
import { EDITS, type Files, type Row } from "./files.ts";
import type { ApplyProcess } from "./process.ts";
import { type ApplySite, startApplySite } from "./site.ts";

/** One operation in one cluster. */
export interface ApplyCell {
  readonly user: ApplySite;
  /** Reads the progress from the calls that the machines have received. */
  readonly cell: Cell;
  readonly files: Files;
}

/** Three workers, and one control plane if that is enough and they go first anyway. */
export async function startApplyCell(row: Row, needsControlPlanes: boolean): Promise<ApplyCell> {
  const controlPlanes = CONTROL_PLANES_FIRST.includes(row) && !needsControlPlanes ? 1 : 3;
  const user = await startApplySite({ controlPlanes, workers: 3 });
  return { user, cell: new Cell(row, user.site), files: user.render(EDITS[row]) };
}

function isRolledBack({ name }: Cell): boolean {
  return name === "plain patch" || name === "patch that reboots";
}

function expectReboots({ site, machines, operation }: Cell, steps = 1): void {
  for (const machine of machines) {
    const most = steps * operation.reboots;
    const { length } = site.calls.to(machine, "reboot");
    site.expect(`${machine.id} gets at most ${most} reboots`, length <= most);
  }
}

/** One command is enough, and a second changes nothing. */
export async function nothingFails({ user, cell, files }: ApplyCell): Promise<void> {
  await user.applyInVain(files, 0, { dryRun: true });
  await user.apply(files, 0);
  cell.site.expect("every machine has the change", cell.machines.every((each) => cell.runs(each)));
  expectReboots(cell);
  await user.applyInVain(files, 0);
}

/** After a stop, neither the same command nor `--retry` passes a machine that is still broken. */
async function staysStopped({ user, cell, files }: ApplyCell, victim: Machine): Promise<void> {
  const spared = cell.untouched.filter((each) => each.isControlPlane === victim.isControlPlane);
  await user.applyInVain(files, 1);
  if (!cell.has(victim)) return;
  await user.apply(files, 1, { retry: true });
  cell.site.expect("the retry changes no further machine", !spared.some((each) => cell.has(each)));
}

/** Once the cause is gone, `--retry` finishes. */
async function recovers({ user, cell: { site }, files }: ApplyCell): Promise<void> {
  site.isUnhealthy = site.lacksNetwork = () => false;
  await site.pass(120_000);
  await user.apply(files, 0, { retry: true });
}

export async function failsAtOnce(applyCell: ApplyCell): Promise<void> {
  const { user, cell, cell: { site }, files } = applyCell;
  const process = user.start(files);
  const victim = await cell.reaches(1, site.workers);
  site.isUnhealthy = (machine) => machine === victim && cell.runs(machine);
  if (cell.name === "patch that reboots") {
    // After a boot, an unhealthy kubelet looks like a slow one, and a timeout causes no rollback.
    await site.until(`${victim.id} boots`, () => cell.runs(victim));
    victim.components?.breakKubelet();
  }
  await user.ends(process, 1);
  const reached = cell.changed.filter((each) => !each.isControlPlane);
  site.expect("no other worker has got the change", reached.length === 1);
  if (isRolledBack(cell)) {
    site.expect(
      `${victim.id} has its earlier text`,
      victim.config?.text === user.original.get(victim),
    );
  }
  await staysStopped(applyCell, victim);
  await recovers(applyCell);
}

/** A label reaches the last machines before a late failure counts, so only `--watch` sees that. */
function startForLateFailure({ user, cell, files }: ApplyCell): ApplyProcess {
  return user.start(files, cell.name === "inert patch" ? { watchMs: NEXT_MS } : {});
}

export async function failsLate(applyCell: ApplyCell): Promise<void> {
  const { user, cell, cell: { site } } = applyCell;
  const process = startForLateFailure(applyCell);
  const victim = await cell.reaches(1, site.workers);
  await cell.reaches(2, site.workers);
  site.lacksNetwork = (machine) => machine === victim && cell.runs(machine);
  await user.ends(process, 1);
  const isSpared = site.workers.some((each) => !cell.has(each));
  site.expect("the last worker is unchanged", isSpared || cell.name === "inert patch");
  await staysStopped(applyCell, victim);
  await recovers(applyCell);
}

/** The first machine of the set that is ahead fails after its gate. */
export async function failsInAnotherSet(applyCell: ApplyCell): Promise<void> {
  const { user, cell, cell: { site, site: { workers, controlPlanes } } } = applyCell;
  const process = startForLateFailure(applyCell);
  await cell.reaches(1, controlPlanes);
  await cell.reaches(2, workers);
  const areControlPlanesDone = controlPlanes.every((each) => cell.has(each));
  const victim = await cell.reaches(1, areControlPlanesDone ? controlPlanes : workers);
  site.lacksNetwork = (machine) => machine === victim && cell.runs(machine);
  const other = areControlPlanesDone ? workers : controlPlanes;
  const queued = other.filter((each) => !cell.has(each));
  await user.ends(process, 1);
  // One may be starting just now.
  const most = areControlPlanesDone ? 0 : 1;
  site.expect("the other set stops", queued.filter((each) => cell.has(each)).length <= most);
}

export async function neverReturns({ user, cell, files }: ApplyCell): Promise<void> {
  const { site } = cell;
  const process = user.start(files);
  const victim = await cell.reaches(1, site.workers);
  site.world.fault("dead", victim.id);
  victim.isDead = true;
  victim.cutPower(Infinity);
  await user.ends(process, 1);
  const reached = cell.changed.filter((each) => !each.isControlPlane);
  site.expect("no other worker has got the change", reached.length === 1);
  await user.applyInVain(files, 3, { retry: true });
}

/** A machine that no file repairs holds no other, but the exit code is not 0 until it is ready. */
export async function meetsBrokenMachine({ user, cell, files }: ApplyCell): Promise<void> {
  const { site } = cell;
  const broken = itemAt(site.workers, -1);
  site.isUnhealthy = (machine) => machine === broken;
  await site.until(`${broken.id} is not ready`, () => !broken.isReady);
  await user.applyInVain(user.original, 1);
  const { output } = await user.apply(files, 1);
  site.expect("the machine is named", output.includes(`before this run: ${broken.hostname}.`));
  site.expect("every machine has the change", cell.machines.every((each) => cell.has(each)));
  site.isUnhealthy = () => false;
  await user.applyInVain(files, 0);
}

/** "The node in flight finishes", and the same command continues. */
export async function isInterrupted({ user, cell, files }: ApplyCell): Promise<void> {
  const { site } = cell;
  const process = user.start(files);
  const first = await cell.reaches(1);
  process.interrupt();
  await user.ends(process, 130);
  site.expect(`${first.id} has finished`, cell.runs(first) && first.isReady);
  site.expect("no machine is cordoned", !cell.machines.some((each) => cell.isCordoned(each)));
  site.expect("some machines are unchanged", cell.untouched.length > 0);
  await user.apply(files, 0);
  expectReboots(cell);
}

/** The earlier files undo an unfinished change, and touch no machine that it has not reached. */
export async function isUndone({ user, cell, files }: ApplyCell): Promise<void> {
  const { site } = cell;
  const process = user.start(files);
  await cell.reaches(2);
  process.interrupt();
  await user.ends(process, 130);
  const { untouched } = cell;
  await user.apply(user.original, 0);
  expectReboots(cell, 2);
  for (const machine of untouched) {
    site.expect(`${machine.id} is not rebooted`, site.calls.to(machine, "reboot").length === 0);
  }
}

export async function meetsSecondRun({ user, cell, files }: ApplyCell): Promise<void> {
  const first = user.start(files);
  await cell.reaches(1, cell.site.workers);
  const second = await user.apply(user.original, 3);
  cell.site.expect("the second run has written nothing", second.points === 0);
  await user.ends(first, 0);
  expectReboots(cell);
}

/** The process dies before the reply of the first control plane, and the next before a worker's. */
export async function isKilled({ user, cell, files }: ApplyCell): Promise<void> {
  const { site } = cell;
  const interrupted = new Set<boolean>();
  const runs = [user.start(files)];
  site.calls.listeners.push((call) => {
    if (!cell.isChange(call) || interrupted.has(call.machine.isControlPlane)) return;
    interrupted.add(call.machine.isControlPlane);
    itemAt(runs, -1).kill();
  });
  while ((await user.ends(itemAt(runs, -1))).isKilled) {
    // The only control plane may be down, with the Lease.
    await site.pass(GATE_MS);
    runs.push(user.start(files));
  }
  await user.ends(itemAt(runs, -1), 0);
  site.expect("two processes were killed", runs.length === 3);
  expectReboots(cell);
}

/** No replicated application loses a request. */
export async function keepsApplications({ user, cell, files }: ApplyCell): Promise<void> {
  const { workloads, harmed } = await deployApplications(cell.site);
  user.objects.taints = workloads.taints;
  await user.apply(files, 0);
  for (const name of REPLICATED) cell.site.expect(`${name} loses no request`, !harmed.has(name));
}
