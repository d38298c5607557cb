// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Crosses the rollout verbs with the operations, and judges by the calls that the machines get. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { doesNotMatch, match } from "node:assert/strict";
import { CLUSTER } from "../world/world.ts";
import { Cell, GATE_MS, itemAt, NEXT_MS, startCell, STARTING_MS, STOPPED_MS } from "./cell.ts";
import { hasOtherPatch, OTHER_PATCH } from "./interruptions.ts";
import { NEXT } from "./operations.ts";
import { AppliedPatches } from "../../../resources/config/config_rollback.ts";

const SMALL = { controlPlanes: 1, workers: 3 };

/** How a user names the rollout of each operation. */
const NAMES = {
  "plain patch": "change",
  "patch that reboots": "change",
  "Talos upgrade": "talos",
  "extensions": "talos",
  "Kubernetes upgrade": "kubernetes",
  "requested reboot": "reboot",
  "CA rotation": "rotation",
} as const;

function targetOf(name: keyof typeof NAMES): string {
  return `${CLUSTER}/${NAMES[name]}`;
}

function expectNoOtherPatch({ site, machines }: Cell): void {
  site.expect("the other patch waits", !machines.some((each) => hasOtherPatch(site, each)));
}

for (
  const name of [
    "plain patch",
    "Talos upgrade",
    "Kubernetes upgrade",
    "requested reboot",
    "CA rotation",
  ] as const
) {
  Deno.test(`${name}: the global pause and its own pause each stop it`, async () => {
    await using cell = await startCell(name, SMALL);
    const [{ user }, target] = [cell.site, targetOf(name)];
    await cell.start();
    await cell.reaches(1);
    match(await user.rollout({ verb: "pause", all: true }), /Still in flight/);
    await cell.spares(cell.machines, STOPPED_MS);
    await user.rollout({ verb: "pause", target, reason: "not this one" });
    const plan = await user.rollout({ verb: "resume", all: true });
    match(plan, /Still held .* is paused: not this one/);
    await cell.spares(cell.machines, STOPPED_MS);
    match(await user.rollout({ verb: "resume", target }), /^Releases /m);
    await cell.continues();
  });
}

Deno.test("another patch rolls out beside a paused one, whose pause ends by itself", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const { site, site: { user, world } } = cell;
  await cell.start();
  await cell.reaches(1);
  const until = timestampFromMs(world.nowMs + NEXT_MS);
  await user.rollout({ verb: "pause", target: targetOf("plain patch"), until });
  await user.patch("other", OTHER_PATCH);
  await site.until(
    "all get the other patch",
    () => cell.machines.every((each) => hasOtherPatch(site, each)),
  );
  site.expect(
    "only the canary has the paused patch",
    cell.changed.length === 1 && cell.changed.every((each) => cell.has(each)),
  );
  await cell.reachesAll();
});

for (
  const name of [
    "plain patch",
    "patch that reboots",
    "Talos upgrade",
    "extensions",
    "Kubernetes upgrade",
  ] as const
) {
  Deno.test(`${name}: an undo passes the pauses and the window on the failed machine only`, async () => {
    await using cell = await startCell(name, SMALL);
    const { site, site: { user } } = cell;
    await cell.start();
    const victim = await cell.reaches(2, site.workers);
    site.isUnhealthy = (machine) => machine === victim && cell.runs(machine);
    await site.until("the machine runs the change", () => cell.runs(victim));
    await user.rollout({ verb: "pause", target: CLUSTER });
    await user.rollout({ verb: "pause", all: true });
    await user.openWindow(1);
    await site.pass(GATE_MS);
    await user.patch("other", OTHER_PATCH);
    await site.pass(STARTING_MS);
    // This user's extensions are in no history.
    if (name === "extensions") await cell.operation.undo(site);
    else match(await user.rollout({ verb: "undo", target: targetOf(name) }), /Undoes /);
    await cell.spares(cell.machines.filter((each) => each !== victim), NEXT_MS);
    site.expect("the failed machine is back", !cell.has(victim) && !cell.isCordoned(victim));
    expectNoOtherPatch(cell);
    match(await user.rollout({ verb: "undo", target: CLUSTER }), /^Cannot undo/);
  });
}

Deno.test("a lock holds an undo, and a pause holds a new attempt", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const { site, site: { user } } = cell;
  await cell.start();
  await cell.reaches(1);
  site.isUnhealthy = (machine) => cell.runs(machine);
  await user.pause();
  await site.pass(GATE_MS);
  await user.patch("change", 'machine: {sysctls: {a: "2"}}');
  await cell.spares(cell.machines, GATE_MS);
  await user.setLock("cluster", true);
  await cell.operation.undo(site);
  await cell.spares(cell.machines, GATE_MS);
  await user.setLock("cluster", false);
  await site.until(
    "the patch is gone",
    () => !cell.machines.some((each) => cell.has(each)),
    GATE_MS,
  );
});

for (
  const name of [
    "plain patch",
    "patch that reboots",
    "Talos upgrade",
    "Kubernetes upgrade",
  ] as const
) {
  Deno.test(`${name}: --now lets it pass the window alone, but no pause`, async () => {
    await using cell = await startCell(name, SMALL);
    const { site, site: { user } } = cell;
    const isPatch = NAMES[name] === "change";
    await user.openWindow(1);
    await user.pause();
    if (isPatch) await user.setVersion("talosVersion", NEXT.talos);
    await user.patch("other", OTHER_PATCH);
    await cell.start();
    await site.pass(STARTING_MS);
    match(await user.rollout({ verb: "resume", target: CLUSTER, now: true }), /has several/);
    await user.rollout({ verb: "resume", target: targetOf(name), now: true });
    await cell.spares(cell.machines, GATE_MS);
    const plan = await user.rollout({ verb: "resume", target: CLUSTER });
    match(plan, /^Releases /m);
    doesNotMatch(plan, isPatch ? /patch other|Talos/ : /patch other/);
    await cell.finishes();
    expectNoOtherPatch(cell);
    site.expect(
      "the upgrade waits",
      !isPatch || cell.machines.every(({ version }) => version !== NEXT.talos),
    );
  });
}

Deno.test("an urgent patch that fails is rolled back, and only its name retries it", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const [{ site, site: { user } }, target] = [cell, targetOf("plain patch")];
  site.isUnhealthy = (machine) => cell.runs(machine);
  await user.openWindow(1);
  await user.patch("other", OTHER_PATCH);
  await cell.start();
  await site.pass(STARTING_MS);
  await user.rollout({ verb: "resume", target, now: true });
  const canary = await cell.reaches(1);
  await site.until("the canary is rolled back", () => !cell.has(canary), NEXT_MS);
  await site.pass(GATE_MS);
  match(await user.rollout({ verb: "resume", target: CLUSTER }), /patch change has failed/);
  await cell.spares(cell.machines, GATE_MS);
  site.isUnhealthy = () => false;
  await user.rollout({ verb: "resume", target });
  await cell.reachesAll();
  expectNoOtherPatch(cell);
});

Deno.test("an upgrade goes on at once without a skipped worker that has died in it", async () => {
  await using cell = await startCell("Talos upgrade", SMALL);
  const { site, site: { user } } = cell;
  await cell.start();
  const dead = await cell.reaches(1, site.workers);
  dead.cutPower(Infinity);
  await site.pass(STARTING_MS);
  match(
    await user.rollout({ verb: "skip", target: itemAt(site.controlPlanes, 0).id }),
    /without a control plane/,
  );
  await user.rollout({ verb: "skip", target: dead.id.toUpperCase() });
  await site.until("the next worker is upgraded", () => cell.changed.length > 2, STOPPED_MS);
});

Deno.test("an undo withdraws the remaining reboots", async () => {
  await using cell = await startCell("requested reboot", SMALL);
  await cell.start();
  await cell.reaches(1);
  await cell.site.user.rollout({ verb: "undo", target: CLUSTER });
  await cell.spares(cell.untouched, STOPPED_MS);
});

Deno.test("--now is refused if another patch cannot be left out", async () => {
  await using cell = await startCell("plain patch", SMALL);
  const { site, site: { user } } = cell;
  await user.openWindow(1);
  await user.patch("other", OTHER_PATCH);
  await site.pass(STARTING_MS);
  // As in the state of a release that did not record which patches a machine has.
  await site.stopServer();
  await site.world.restore(
    site.backUp().filter(({ metadata }) => metadata.type !== AppliedPatches.type),
  );
  await cell.start();
  await site.pass(STARTING_MS);
  match(
    await user.rollout({ verb: "resume", target: targetOf("plain patch"), now: true }),
    /would also start patch other/,
  );
  await cell.spares(cell.machines, GATE_MS);
});
