// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A canary passes without a replica of the application that the patch breaks. The harm shows when
 * the only other worker is drained, which by then holds the rollout slot and awaits its own probes.
 *
 * @module
 */

import { fullTest } from "../../support/full_tier.ts";
import { deployApplications } from "../applications/deployment.ts";
import { type Cell, itemAt, startCell } from "./cell.ts";
import { MINUTE_MS } from "../world/site.ts";

const PATCH = 'machine: {sysctls: {a: "1"}, network: {nameservers: [192.0.2.53]}}';

async function startBreaking(): Promise<Cell> {
  const cell = await startCell("plain patch", { controlPlanes: 1, workers: 2 });
  const { workloads } = await deployApplications(cell.site);
  workloads.isRefused = (app, machine) => app === "web" && cell.runs(machine);
  await cell.site.user.patch("change", PATCH);
  await cell.reaches(1, cell.site.workers);
  return cell;
}

async function expectHealed(cell: Cell): Promise<void> {
  const { site } = cell;
  await site.until(
    "the canary loses the patch",
    () => !cell.has(itemAt(cell.changed, 0)),
    3 * MINUTE_MS,
  );
  site.expect(
    "one worker got the patch",
    site.workers.filter((each) => cell.changed.includes(each)).length === 1,
  );
}

function untilReported({ site }: Cell, code: string): Promise<void> {
  return site.until(
    `the server reports ${code}`,
    () => site.waitCodes.includes(code),
    10 * MINUTE_MS,
  );
}

Deno.test("the next worker gives up its slot for the rollback of the canary", async () => {
  await using cell = await startBreaking();
  await untilReported(cell, "PatchRolledBack");
  await expectHealed(cell);
});

fullTest("an undo heals the canary if a pause has stopped its rollback", async () => {
  await using cell = await startBreaking();
  await untilReported(cell, "PatchRolledBack");
  await cell.site.user.pause();
  await cell.spares(cell.machines, MINUTE_MS);
  await cell.operation.undo(cell.site);
  await expectHealed(cell);
});

fullTest("in a pause, an undo downgrades only the worker with the broken workload", async () => {
  await using cell = await startCell("Talos upgrade", { controlPlanes: 1, workers: 2 });
  const { site } = cell;
  const { workloads } = await deployApplications(site);
  workloads.isRefused = (app, machine) => app === "web" && cell.runs(machine);
  await cell.start();
  const broken = await cell.reaches(1, site.workers);
  await untilReported(cell, "ChangeBreaksWorkload");
  await site.user.pause();
  await cell.spares(cell.machines, MINUTE_MS);
  await cell.operation.undo(site);
  await site.until("the worker loses the change", () => !cell.has(broken), 5 * MINUTE_MS);
  await cell.spares(cell.machines.filter((each) => each !== broken), 3 * MINUTE_MS);
});
