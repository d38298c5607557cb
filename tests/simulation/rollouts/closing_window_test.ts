// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** The maintenance window closes while a machine is in the health gate of a patch. @module */

import { startFixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";
import { type Cell, GATE_MS, NEXT_MS, startCell } from "./cell.ts";
import { hasOtherPatch, OTHER_PATCH } from "./interruptions.ts";

const SMALL = { controlPlanes: 1, workers: 1 };

/** Starts the patch, and closes the window as soon as the first machine has it. */
async function closeDuringGate(cell: Cell): ReturnType<Cell["reaches"]> {
  await cell.start();
  const canary = await cell.reaches(1);
  await cell.site.user.openWindow(1);
  await cell.site.pass(1_000);
  return canary;
}

Deno.test("the next patch waits for the window, also on the machine that has a slot", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const { site, site: { user } } = cell;
  const canary = await closeDuringGate(cell);
  await user.patch("other", OTHER_PATCH);
  await site.keeps("the patch waits", () => !hasOtherPatch(site, canary), GATE_MS);
  await user.openWindow(NEXT_MS);
  await site.until("the patch arrives", () => hasOtherPatch(site, canary), NEXT_MS);
});

Deno.test("an urgent patch passes a waiting one that reboots", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const { site, site: { user } } = cell;
  const canary = await closeDuringGate(cell);
  await user.patch("later", 'machine: {udev: {rules: ["1"]}}');
  await site.pass(GATE_MS);
  await user.patch("other", OTHER_PATCH);
  await site.pass(GATE_MS);
  await user.rollout({ verb: "resume", target: `${CLUSTER}/other`, now: true });
  await site.until("the urgent patch arrives", () => hasOtherPatch(site, canary), NEXT_MS);
  site.expect("no machine reboots", site.calls.to(canary, "reboot").length === 0);
});

Deno.test("a long stabilization period admits only an urgent patch outside the window", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 0 });
  const { site } = fixture;
  const has = (text: string): boolean =>
    site.controlPlanes[0]?.config?.text.includes(text) === true;
  const create = (words: string, patch: string): Promise<string> =>
    fixture.ctl(`patch create ${words} --cluster one --file FILE --no-wait`, patch);
  await fixture.ctl("cluster set one --control-plane-watch 120s");
  await create("first", "machine: {sysctls: {vm.dirty_ratio: '11'}}");
  await site.until("the first patch arrives", () => has("dirty_ratio"));
  await fixture.ctl("cluster window create one --cron '0 2 1 7 *' --for 4h");
  await create("later", "machine: {udev: {rules: ['# later']}}");
  await fixture.wait(1.5);
  await create("urgent --now", "machine: {sysctls: {vm.swappiness: '11'}}");
  await site.until("the urgent patch arrives", () => has("swappiness"), NEXT_MS);
  site.expect("the other patch waits", !has("# later"));
});

Deno.test("a machine that fails its health gate is rolled back outside the window", async () => {
  await using cell = await startCell("plain patch", SMALL);
  cell.site.isUnhealthy = (machine) => cell.runs(machine);
  const canary = await closeDuringGate(cell);
  await cell.site.until("the machine is rolled back", () => !cell.has(canary), NEXT_MS);
});
