// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The drain rule together with other operations. @module */

import { asTrees } from "../../../adapters/kubernetes/objects.ts";
import { LABEL_CLUSTER_MACHINE } from "../../../resources/labels.ts";
import { deployApplications } from "../applications/deployment.ts";
import { type Cell, itemAt, startCell } from "./cell.ts";
import { OPERATIONS } from "./operations.ts";
import { MINUTE_MS } from "../world/site.ts";

const SIZE = { controlPlanes: 1, workers: 2 };

function untilHeld({ site }: Cell): Promise<void> {
  return site.until(
    "a replica holds the rollout",
    () => site.waitCodes.includes("ReplicaNotReady"),
    15 * MINUTE_MS,
  );
}

Deno.test("a drain that continues after a long stop does not time out", async () => {
  await using cell = await startCell("Talos upgrade", SIZE);
  const { site } = cell;
  const { workloads } = await deployApplications(site);
  workloads.hasConfigMap = false;
  await cell.start();
  await untilHeld(cell);
  await site.pass(5 * MINUTE_MS);
  workloads.hasConfigMap = true;
  await site.keeps(
    "no drain times out",
    () => !site.waitCodes.includes("DrainTimedOut"),
    3 * MINUTE_MS,
  );
  await cell.finishes();
});

Deno.test("a CA rotation does not release a stopped drain", async () => {
  await using cell = await startCell("requested reboot", SIZE);
  const { site } = cell;
  const { workloads } = await deployApplications(site);
  workloads.hasConfigMap = false;
  await cell.start();
  await untilHeld(cell);
  await OPERATIONS["CA rotation"].start(site);
  await cell.spares(site.workers, 2 * MINUTE_MS);
  workloads.hasConfigMap = true;
  await site.until(
    "the rotation begins",
    () => site.calls.all.some(({ action }) => action === "configure"),
  );
});

Deno.test("one harmful patch for each machine leaves a replica", async () => {
  await using cell = await startCell("plain patch", SIZE);
  const { site } = cell;
  const { workloads } = await deployApplications(site);
  for (const [at, pod] of workloads.podsOf("web").entries()) {
    pod.machine = itemAt(site.workers, at);
    // It cannot move, and its probe takes longer than the health gate.
    Object.assign(pod.spec, { volumes: [{ emptyDir: {} }] });
    Object.assign(itemAt(asTrees(pod.spec.containers), 0), {
      readinessProbe: { periodSeconds: 20 },
    });
    pod.unreadyAfterMs = MINUTE_MS;
  }
  workloads.isRefused = (app, machine) => app === "web" && cell.runs(machine);
  for (const { id } of site.workers) {
    await site.user.patch(`of-${id}`, `machine: {sysctls: {a: "1", b: "${id}"}}`, {
      [LABEL_CLUSTER_MACHINE]: id,
    });
  }
  await site.pass(5 * MINUTE_MS);
  site.expect("one worker has got its patch", cell.changed.length === 1);
});
