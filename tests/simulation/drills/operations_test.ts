// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Drills in which a machine dies during an operation, or something blocks the operation.

import { OPERATIONS } from "../rollouts/operations.ts";
import { drill } from "./drill.ts";
import type { Scene } from "./scene.ts";

for (const [name, { start, action }] of Object.entries(OPERATIONS)) {
  drill(`${name}: a worker dies`, async (scene) => {
    await start(scene.site);
    scene.kill(await scene.nextCall(action, "worker"));
  }, { controlPlanes: 1 });
}

for (const name of ["patch that reboots", "Talos upgrade", "Kubernetes upgrade"] as const) {
  drill(`${name}: a control plane dies`, async (scene) => {
    await OPERATIONS[name].start(scene.site);
    scene.kill(await scene.nextCall(OPERATIONS[name].action, "cp"));
  });
}

drill("removal: the worker dies", async (scene) => {
  await scene.remove("worker-3");
  scene.kill("worker-3");
});

drill("scale-up: the new worker dies", async (scene) => {
  await scene.ctl("cluster scale one --add spare-1 --no-wait");
  scene.size.workers++;
  scene.kill("spare-1");
});

async function upgradeTalos(scene: Scene): Promise<void> {
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  scene.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
}

drill("Talos upgrade: a worker stays off", async (scene) => {
  await upgradeTalos(scene);
  scene.powerOff(await scene.nextCall("reboot", "worker"));
}, { controlPlanes: 1 });

drill("blocked drain: in an upgrade", async (scene) => {
  scene.blockDrain("worker-2");
  await upgradeTalos(scene);
}, { controlPlanes: 1 });

drill("blocked drain: the budget cannot be relaxed", async (scene) => {
  scene.blockDrain("worker-2");
  scene.impossible.add("relaxPodDisruptionBudget").add("fixWorkload");
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
}, { controlPlanes: 1, inManual: "eviction is blocked" });

drill("blocked drain: in a removal, while another worker is off", async (scene) => {
  scene.blockDrain("worker-2");
  await scene.remove("worker-2");
  scene.powerOff("worker-1");
});

drill("a forgotten drain uses the disruption budget", async (scene) => {
  await scene.ctl("machine drain worker-1");
  await upgradeTalos(scene);
}, { controlPlanes: 1 });

drill("a health check fails before an upgrade", async (scene) => {
  await scene.addHealthCheck("failing");
  await upgradeTalos(scene);
}, { controlPlanes: 1 });

drill("a hook fails before a reboot", async (scene) => {
  await scene.addFailingHook("before");
  await scene.ctl("machine reboot worker-1 --no-wait");
});
