// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// What the table does not judge: the statuses of upgrades, and workers that share a Kubernetes step.

import { match, strictEqual } from "node:assert/strict";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { GATE_MS, itemAt, NEXT_MS, startCell, STOPPED_MS } from "./cell.ts";
import { CLUSTER } from "../world/world.ts";

Deno.test("the status of a Talos upgrade explains an exempt worker, and a stop", async () => {
  await using cell = await startCell("Talos upgrade", { controlPlanes: 1 });
  const { site, site: { user, world, workers } } = cell;
  const step = (): string => world.get(TalosUpgradeStatus, CLUSTER).spec.step;
  await user.pause(itemAt(workers, -1));
  await cell.start();
  await cell.spares(cell.machines, GATE_MS);
  match(step(), /paused.*; despite the exception for \S+, \S+ must be upgraded first/);
  await user.resume();
  await cell.reaches(2, workers);
  const victim = await cell.reaches(1, workers);
  site.isUnhealthy = (machine) => machine === victim;
  await site.until(
    "the status names the stop",
    () => step().includes(`stopped: ${victim.id}`),
    NEXT_MS,
  );
});

Deno.test("a late failure stops parallel kubelets, and the rollback changes only those that were upgraded", async () => {
  await using cell = await startCell("Kubernetes upgrade", { controlPlanes: 1, workers: 6 }, 2);
  const { site, site: { user, world, workers } } = cell;
  const status = () => world.get(KubernetesUpgradeStatus, CLUSTER).spec;
  await cell.start();
  await cell.reaches(3, workers);
  const victim = await cell.reaches(1, workers);
  site.isUnhealthy = (machine) => machine === victim && cell.has(machine);
  await cell.spares(cell.untouched, STOPPED_MS);
  await site.until(
    "the upgrade fails",
    () => status().error.includes(`stopped: ${victim.id}`),
    NEXT_MS,
  );
  await user.abortUpgrade();
  await site.until(
    "it is rolled back",
    () => !cell.machines.some((each) => cell.has(each)),
    NEXT_MS,
  );
  strictEqual(cell.untouched.length, 3);
});
