// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which the usual first advice would be useless or impossible.

import { deepStrictEqual, doesNotMatch, match, ok } from "node:assert/strict";
import { Disks } from "../world/disks.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import { readProtections } from "../world/losses.ts";
import { takeManualStep } from "../world/manual_steps.ts";
import { drill, fullDrill, type Staging } from "./drill.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const ONE_STEP = { maxSteps: 1 };

drill("a control plane reaches the server, but not its peers", (fixture) => {
  const machine = fixture.machine("cp-2");
  const { boots } = machine;
  fixture.isolate("cp-2");
  fixture.repairs.set("restoreNetwork", () => {
    machine.isolatedUntilMs = 0;
    return true;
  });
  fixture.requireInTheEnd("is not rebooted", () => machine.boots === boots);
}, ONE_STEP);

fullDrill("all control planes reach the server, but not each other", (fixture) => {
  const { controlPlanes } = fixture.site;
  fixture.isolate("cp-1", "cp-2", "cp-3");
  fixture.repairs.set("restoreNetwork", () => {
    for (const machine of controlPlanes) machine.isolatedUntilMs = 0;
    return true;
  });
}, ONE_STEP);

fullDrill("the CNI of a worker hangs", async (fixture) => {
  fixture.site.lacksNetwork = ({ hostname }) => hostname === "worker-2";
  await fixture.wait(3);
  const output = await fixture.ctl("explain one");
  match(output, /Remedy 1: +Delete the CNI pod on worker-2 .*\n.*spec.nodeName=worker-2/);
  doesNotMatch(output, /add capacity/);
  fixture.repairs.set("manual", () => {
    fixture.site.lacksNetwork = () => false;
    return true;
  });
}, ONE_STEP);

fullDrill("a clone of a worker is started", (fixture) => {
  fixture.machine("worker-1").copiedUntilMs = Infinity;
  fixture.requireInTheEnd("has no clone", ({ copiedUntilMs }) => copiedUntilMs === 0);
}, ONE_STEP);

fullDrill("a kubelet crashes in a locked cluster", async (fixture) => {
  await fixture.ctl("cluster lock one");
  fixture.crashKubelet("cp-3");
}, ONE_STEP);

/** A patch passes its rollout, and crashes the kubelets of some workers later. */
async function crashLater(fixture: Fixture, ...names: string[]): Promise<void> {
  await fixture.patch("debug", 'machine: {kubelet: {extraArgs: {v: "99"}}}', "--set workers");
  await fixture.wait(60);
  for (const name of names) fixture.machine(name).fillLogs();
  await fixture.wait(3);
}

fullDrill("a patch crashes two kubelets an hour after its rollout", async (fixture) => {
  await crashLater(fixture, "worker-1", "worker-3");
  const output = await fixture.ctl("explain one");
  match(output, /Remedy 1: +Undo the change of config patch "\S*debug/);
  match(output, /machine logs \S+ kubelet/);
  doesNotMatch(output, /Replace/);
}, ONE_STEP);

fullDrill("a reboot has not helped a kubelet that a patch crashes", async (fixture) => {
  await crashLater(fixture, "worker-1");
  match(await fixture.ctl("explain one"), /Remedy 1: +Reboot worker-1/);
  await fixture.ctl("machine reboot worker-1 --force --no-wait");
  for (let minutes = 0; minutes < 20; minutes += 2) {
    await fixture.wait(2);
    doesNotMatch(await fixture.ctl("explain one"), /Remedy 1: +(Reboot|Power-cycle)/);
  }
}, ONE_STEP);

const NO_SUSPECTS: Readonly<Record<string, Staging>> = {
  "without a patch": () => {},
  "after a patch was undone": async (fixture) => {
    await crashLater(fixture);
    await fixture.ctl("patch delete debug");
    await fixture.wait(60);
  },
};

for (const [name, stage] of repetitions(Object.entries(NO_SUSPECTS))) {
  Deno.test(`two kubelets crash ${name}: their log comes first`, async () => {
    await using fixture = await startFixture({});
    await stage(fixture);
    fixture.crashKubelet("worker-1", "worker-3");
    await fixture.wait(4);
    const output = await fixture.ctl("explain one");
    match(output, /Remedy 1: +Fix the error in the log of kubelet.*\n.*machine logs \S+ kubelet/);
    match(output, /Remedy 2: +Reboot worker-1/);
    doesNotMatch(output, /Undo/);
  });
}

// The new worker's image differs from the others in its kernel arguments, which no drill accepts.
Deno.test("a new worker has an operating system on its only disk", async () => {
  await using fixture = await startFixture({ spares: 0 });
  fixture.addSpare();
  const machine = fixture.machine("spare-1");
  machine.disks = new Disks(machine.id, ["Debian"]);
  await fixture.wait(1);
  await fixture.site.user.add(machine, false);
  await fixture.wait(3);
  match(await fixture.ctl("explain one"), /Remedy 1: +Give spare-1 an empty disk/);
  takeManualStep(fixture, "emptyDisk", [machine.id]);
  await fixture.site.until("the worker runs pods", () => machine.isServing);
});

fullTest("etcd raises the alarm CORRUPT", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0 });
  const { world, losses, size } = fixture;
  const machine = fixture.machine("cp-2");
  ok(machine.member);
  world.databases.alarms.set("CORRUPT", { memberId: machine.member.id, sinceMs: world.nowMs });
  await fixture.wait(3);
  losses.erasable.add(machine.id);
  losses.acceptsOutage = true;
  size.controlPlanes--;
  const [advice, protections] = [await fixture.ctl("explain one"), readProtections(world)];
  match(advice, /`batuta ctl talosconfig one` sets up talosctl/);
  // The simulated server issues no talosconfig.
  const commands = advice.matchAll(/`batuta ctl (?!talosconfig)(.*?)`/g);
  for (const [, command = ""] of commands) await fixture.ctl(command);
  await fixture.wait(3);
  deepStrictEqual([machine.config, listFaults(fixture)], [undefined, [
    "etcd has the alarm CORRUPT",
  ]]);
  deepStrictEqual(readProtections(world), protections);
  match(await fixture.ctl("explain one"), /Remedy 1: +If .* no longer lists .* alarm disarm/);
});

fullTest("the only control plane is dead, and its cluster has a backup", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  await fixture.ctl("backup create one");
  fixture.powerOff("worker-1");
  await fixture.wait(3);
  doesNotMatch(await fixture.ctl("explain one"), /restore the last backup/);
  fixture.machine("worker-1").switchOn();
  await fixture.wait(3);
  fixture.kill("cp-1");
  await fixture.wait(3);
  match(
    await fixture.ctl("explain one"),
    /Remedy 1: +Power on .*Remedy 2: +If cp-1 is lost for good, restore the last backup/s,
  );
});
