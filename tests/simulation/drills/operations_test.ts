// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which a machine dies during an operation, or something blocks the operation.

import { doesNotMatch } from "node:assert/strict";
import { OPERATIONS } from "../rollouts/operations.ts";
import { drill, fullDrill } from "./drill.ts";
import type { Fixture } from "../world/fixture.ts";
import { repetitions } from "../../support/full_tier.ts";

for (const [name, { start, action }] of repetitions(Object.entries(OPERATIONS))) {
  drill(`${name}: a worker dies`, async (fixture) => {
    await start(fixture.site);
    fixture.kill(await fixture.nextCall(action, "worker"));
  }, { controlPlanes: 1 });
}

for (
  const name of ["patch that reboots", "Talos upgrade", "Kubernetes upgrade"] as const
) {
  fullDrill(`${name}: a control plane dies`, async (fixture) => {
    await OPERATIONS[name].start(fixture.site);
    fixture.kill(await fixture.nextCall(OPERATIONS[name].action, "cp"));
  });
}

fullDrill("removal: the worker dies", async (fixture) => {
  await fixture.remove("worker-3");
  fixture.kill("worker-3");
});

fullDrill("scale-up: the new worker dies", async (fixture) => {
  await fixture.ctl("cluster scale one --add spare-1 --no-wait");
  fixture.size.workers++;
  fixture.kill("spare-1");
});

async function upgradeTalos(fixture: Fixture): Promise<void> {
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  fixture.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
}

fullDrill("Talos upgrade: a worker stays off", async (fixture) => {
  await upgradeTalos(fixture);
  fixture.powerOff(await fixture.nextCall("reboot", "worker"));
}, { controlPlanes: 1 });

fullDrill("blocked drain: in an upgrade", async (fixture) => {
  fixture.blockDrain("worker-2");
  await upgradeTalos(fixture);
}, { controlPlanes: 1 });

drill("blocked drain: the budget cannot be relaxed", async (fixture) => {
  fixture.blockDrain("worker-2");
  fixture.impossible.add("relaxPodDisruptionBudget").add("fixWorkload");
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
}, { controlPlanes: 1, inManual: "eviction is blocked" });

fullDrill("blocked drain: in a removal, while another worker is off", async (fixture) => {
  fixture.blockDrain("worker-2");
  await fixture.remove("worker-2");
  fixture.powerOff("worker-1");
});

fullDrill("a forgotten drain uses the disruption budget", async (fixture) => {
  await fixture.ctl("machine drain worker-1");
  await upgradeTalos(fixture);
  await fixture.wait(2);
  doesNotMatch(await fixture.ctl("explain one"), /rollout skip/);
}, { controlPlanes: 1 });

fullDrill("a health check fails before an upgrade", async (fixture) => {
  await fixture.addHealthCheck("failing");
  await upgradeTalos(fixture);
}, { controlPlanes: 1 });

fullDrill("a hook fails before a reboot", async (fixture) => {
  await fixture.addFailingHook("before");
  await fixture.ctl("machine reboot worker-1 --no-wait");
});

fullDrill("a kubelet crashes while its machine is taken out of service", async (fixture) => {
  await fixture.ctl("machine out-of-service worker-1 --reason disk --no-wait");
  await fixture.nextCall("cordon", "worker");
  fixture.crashKubelet("worker-1");
  await fixture.wait(12);
  const advice = await fixture.ctl("explain one");
  doesNotMatch(advice, /PodDisruptionBudget/);
}, { controlPlanes: 1 });
