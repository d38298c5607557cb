// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A user works on a stopped rollout. Each remedy must get through, and only a recovery ends the stop. @module */

import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER_MACHINE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import type { Machine } from "../world/machine.ts";
import { setOf } from "../world/world.ts";
import { Cell, itemAt, NEXT_MS, startCell, STARTING_MS, STOPPED_MS } from "./cell.ts";
import { plugIn, startCluster } from "../world/cluster.ts";
import { FLAPPING, isInBadPhase } from "./failures.ts";
import { hasOtherPatch, OTHER_PATCH } from "./interruptions.ts";
import type { RolloutSite } from "../world/site.ts";

/** Each waits until the machine has got the remedy. */
const REMEDIES = {
  "a patch": async (site: RolloutSite, machine: Machine): Promise<void> => {
    await site.user.patch("other", OTHER_PATCH, { [LABEL_CLUSTER_MACHINE]: machine.id });
    await site.until(`${machine.id} gets its patch`, () => hasOtherPatch(site, machine), NEXT_MS);
  },
  "a reboot": async (site: RolloutSite, machine: Machine): Promise<void> => {
    const { boots } = machine;
    await site.user.reboot(machine);
    await site.until(`${machine.id} reboots`, () => machine.boots > boots, NEXT_MS);
  },
};

for (const [remedy, attempt] of Object.entries(REMEDIES)) {
  for (const operation of ["Talos upgrade", "Kubernetes upgrade"] as const) {
    Deno.test(`${operation}: ${remedy} that does not help ends no stop in other sets`, async () => {
      await using cell = await startCell(operation);
      const { site } = cell;
      await cell.start();
      const worker = await cell.reaches(2, site.workers);
      const victim = itemAt(site.controlPlanes, 0);
      site.lacksNetwork = (machine) => machine === victim;
      await cell.stopsAfter(worker);
      const { untouched } = cell;
      await attempt(site, victim);
      await cell.spares(untouched, 2 * STOPPED_MS);
      site.lacksNetwork = () => false;
      await cell.reaches(1, untouched);
    });
  }

  Deno.test(`a failed machine gets ${remedy} while a stopped machine has the only slot`, async () => {
    await using cell = await startCell("patch that reboots");
    const { site } = cell;
    await site.user.setBudget(1);
    await cell.start();
    const victim = await cell.reaches(1, site.workers);
    const listSets = () => site.list(MachineSetSlots).map(({ spec }) => spec);
    const isNextWorker = ({ machine }: { machine: string }): boolean =>
      machine !== victim.id && !site.world.machine(machine).isControlPlane;
    await site.until(
      "the slot passes on",
      () => listSets().some(({ slots }) => slots.some(isNextWorker)),
    );
    site.lacksNetwork = (machine) => machine === victim;
    await cell.spares(site.workers, STOPPED_MS);
    await attempt(site, victim);
    site.lacksNetwork = () => false;
    await cell.reachesAll();
  });
}

for (const operation of ["inert patch", "plain patch"] as const) {
  Deno.test(`${operation}: a quick revert reaches the control planes that a worker waits for`, async () => {
    await using cell = await startCell(operation, { workers: 8 });
    const { site } = cell;
    await cell.start();
    await cell.reachesAll(site.controlPlanes);
    const victim = await cell.reaches(1, site.workers);
    site.lacksNetwork = (machine) =>
      machine === victim && site.controlPlanes.some((each) => cell.has(each));
    await site.pass(STARTING_MS);
    await cell.operation.undo(site);
    await site.until(
      "it is reverted",
      () => !cell.machines.some((each) => cell.has(each)),
      NEXT_MS,
    );
  });
}

Deno.test("a machine that fails now and then has not recovered by getting a patch", async () => {
  await using cell = await startCell("Talos upgrade", { controlPlanes: 1 });
  const { site, site: { world, user } } = cell;
  await cell.start();
  const victim = await cell.reaches(1, site.workers);
  await cell.reaches(2, site.workers);
  await user.pause();
  const sinceMs = world.nowMs;
  site.isUnhealthy = (machine) => machine === victim && isInBadPhase(world.nowMs - sinceMs);
  await site.pass(4.1 * FLAPPING.periodMs);
  await user.resume();
  const { untouched } = cell;
  await REMEDIES["a patch"](site, victim);
  await cell.spares(untouched, 2 * FLAPPING.periodMs);
  site.isUnhealthy = () => false;
  await cell.reaches(1, untouched);
});

for (
  const operation of [
    "plain patch",
    "patch that reboots",
    "Talos upgrade",
    "extensions",
    "Kubernetes upgrade",
  ] as const
) {
  for (const [controlPlanes, workers] of [[1, 0], [1, 3]] as const) {
    Deno.test(`${operation}: fails, is undone and is repeated with ${workers} workers`, async () => {
      await using cell = new Cell(
        operation,
        await startCluster({ controlPlanes, workers }),
      );
      const { site } = cell;
      await cell.start();
      await cell.reaches(Math.max(1, workers));
      site.lacksNetwork = (machine) => cell.runs(machine);
      await site.pass(2 * STOPPED_MS);
      await cell.operation.undo(site);
      await site.until(
        "it is undone",
        () => !cell.machines.some((each) => cell.has(each)),
        2 * NEXT_MS,
      );
      site.lacksNetwork = () => false;
      await site.pass(STARTING_MS);
      await cell.start();
      await site.until(
        "it is done",
        () => cell.machines.every((each) => cell.isComplete(each)),
        2 * NEXT_MS,
      );
    });
  }
}

for (const operation of ["Talos upgrade", "Kubernetes upgrade", "requested reboot"] as const) {
  Deno.test(`${operation}: a failed worker stops a second worker set until it is locked`, async () => {
    await using site = await startCluster({ controlPlanes: 1, workers: 3 });
    const { world, user, workers } = site;
    const { labels } = world.get(MachineSet, setOf(false)).metadata;
    await user.put(MachineSet, "second", { spec: { updateStrategy: 1 }, labels });
    const others = Array.from({ length: 4 }, () => plugIn(world));
    for (const { id } of others) {
      await user.put(MachineSetNode, id, {
        spec: {},
        labels: { ...labels, [LABEL_MACHINE_SET]: "second" },
      });
    }
    await site.until("the set is ready", () => others.every(({ isReady }) => isReady), NEXT_MS);
    await site.pass(STOPPED_MS);
    const cell = new Cell(operation, site);
    await cell.start();
    await cell.reaches(2, workers);
    const victim = await cell.reaches(1, workers);
    site.lacksNetwork = (machine) => machine === victim;
    await site.pass(STARTING_MS);
    const queued = others.filter((each) => !cell.has(each) && !cell.isCordoned(each));
    await cell.spares(queued, STOPPED_MS);
    await user.setLock(victim, true);
    await cell.reachesAll();
  });
}
