// SPDX-License-Identifier: AGPL-3.0-or-later

// Drills in which the evidence names a cause that a reboot does not end.

import { deepStrictEqual, doesNotMatch, match, ok } from "node:assert/strict";
import { putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineVarUsage } from "../../../resources/machine/machine_problems.ts";
import { NO_TIME } from "../world/config_effects.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { Disks } from "../world/disks.ts";
import { drill, fullDrill } from "./drill.ts";
import { fullTest } from "../../support/full_tier.ts";

const ONE_STEP = { controlPlanes: 1, workers: 2, maxSteps: 1 };

/** Repeats a fault at this interval, until the result is called. */
function repeat({ site, world }: Fixture, minutes: number, strike: () => void): () => boolean {
  let nextMs = world.nowMs;
  site.onStep.push(() => {
    if (world.nowMs < nextMs) return;
    nextMs += minutes * 60_000;
    strike();
  });
  return () => (nextMs = Infinity) > 0;
}

function isolate(fixture: Fixture, ...names: string[]): void {
  fixture.isolate(...names);
  fixture.repairs.set("restoreNetwork", () => {
    for (const name of names) fixture.machine(name).isolatedUntilMs = 0;
    return true;
  });
}

function upgradeByHand(fixture: Fixture, version: string): void {
  const machine = fixture.machine("worker-1");
  machine.installed = version;
  machine.reboot();
}

fullDrill("the workers reach the server, but no control plane", (fixture) => {
  isolate(fixture, "worker-1", "worker-2");
}, ONE_STEP);

for (const set of ["workers", "control-planes"] as const) {
  fullDrill(`a new machine of the ${set} reaches no control plane`, async (fixture) => {
    isolate(fixture, "spare-1");
    await fixture.ctl(`cluster scale one --add spare-1 --set ${set} --no-wait`);
    fixture.size[set === "workers" ? set : "controlPlanes"]++;
    await fixture.wait(15);
  }, { workers: 1, maxSteps: 1 });
}

fullDrill("a worker boots without a time server", async (fixture) => {
  const machine = fixture.machine("worker-1");
  const { effects } = machine.config ?? {};
  ok(effects);
  Object.defineProperty(effects, "bootError", { value: NO_TIME, configurable: true });
  machine.cutPower(5_000);
  fixture.repairs.set("restoreNetwork", () => Reflect.deleteProperty(effects, "bootError"));
  await fixture.wait(7);
  match(
    await fixture.ctl("explain one"),
    /^Action required: the clock is not synchronized.*\n +Log: +kubelet: Waiting for time sync\n +Remedy 1: +Let worker-1 reach a time server/,
  );
}, ONE_STEP);

fullDrill("talosctl upgrades a worker", (fixture) => upgradeByHand(fixture, "1.13.10"), ONE_STEP);

fullDrill("talosctl downgrades a worker", (fixture) => upgradeByHand(fixture, "1.12.11"), ONE_STEP);

fullDrill("talosctl upgrades a worker to a version that breaks its kubelet", async (fixture) => {
  upgradeByHand(fixture, "1.13.2");
  await fixture.wait(3);
  match(await fixture.ctl("explain one"), /^Action required: .* runs Talos 1.13.2, not/);
}, ONE_STEP);

fullDrill("a kubelet hangs soon after a harmless patch", async (fixture) => {
  await fixture.patch("tuning", 'machine: {sysctls: {a: "1"}}', "--wait");
  fixture.crashKubelet("worker-2");
  await fixture.wait(7);
  match(await fixture.ctl("explain one"), /^[^]*?Remedy 1: +Reboot worker-2/);
}, { ...ONE_STEP, maxSteps: 2 });

fullTest(
  "a full /var comes before the reboot of its machine, and a half-full one does not",
  async () => {
    await using fixture = await startFixture(ONE_STEP);
    const { id } = fixture.machine("worker-1");
    fixture.crashKubelet("worker-1");
    for (const [usedPercent, first] of [[100, /^Find what fills/], [82, /^Reboot/]] as const) {
      const labels = { [LABEL_CLUSTER]: "one" };
      await putResource(fixture.world.state, MachineVarUsage, {
        id,
        labels,
        spec: { usedPercent },
      });
      await fixture.wait(4);
      const output = await fixture.ctl("explain one");
      match(/Remedy 1: +(.*)/.exec(output)?.[1] ?? "", first);
      match(output, /Reboot worker-1/);
      await removeResource(fixture.world.state, MachineVarUsage, id);
    }
  },
);

Deno.test("a power supply restarts a worker every four minutes", async () => {
  await using fixture = await startFixture(ONE_STEP);
  const repair = repeat(fixture, 4, () => fixture.machine("worker-2").cutPower(45_000));
  await fixture.wait(6);
  doesNotMatch(await fixture.ctl("explain one"), /restarting/);
  await fixture.wait(4);
  match(
    await fixture.ctl("explain one"),
    /^Action required: .* keeps restarting[^]*Remedy 1: +Repair .* power[^]*Remedy 2: +Replace worker-2/,
  );
  repair();
  await fixture.wait(10);
  match(await fixture.ctl("explain one"), /^No pending/);
});

fullTest("requested reboots are no fault", async () => {
  await using fixture = await startFixture(ONE_STEP);
  fixture.losses.acceptsOutage = true;
  for (let round = 0; round < 3; round++) await fixture.ctl("machine reboot worker-2 --force");
  await fixture.wait(1);
  match(await fixture.ctl("explain one"), /^No pending/);
});

fullTest("a worker keeps losing its tunnel", async () => {
  await using fixture = await startFixture(ONE_STEP);
  const machine = fixture.machine("worker-2");
  repeat(fixture, 10, () => machine.tunnelCutUntilMs = fixture.world.nowMs + 8 * 60_000);
  await fixture.wait(7.5);
  match(await fixture.ctl("explain one"), /Remedy 1: +Restore the network .* so the pods run/);
  await fixture.wait(22);
  match(await fixture.ctl("explain one"), /^Action required: .* keeps losing its connection/);
});

fullTest("a control plane with a new, empty disk is installed again", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0 });
  const machine = fixture.machine("cp-3");
  fixture.losses.erasable.add(machine.id);
  fixture.resetByHand("cp-3");
  machine.disks = new Disks(machine.id, ["nothing"]);
  await fixture.wait(3);
  const advice = /Remedy 1: +(Install cp-3 again.*)/.exec(await fixture.ctl("explain one"))?.[1];
  ok(advice);
  for (const [, command = ""] of advice.matchAll(/`batuta ctl (.*?)`/g)) await fixture.ctl(command);
  await fixture.wait(3);
  deepStrictEqual(
    [
      machine.isReady,
      machine.isMember,
      machine.disks.isInstalled,
      fixture.world.etcd.members.length,
    ],
    [true, true, true, 3],
  );
  match(await fixture.ctl("explain one"), /^No pending/);
});

drill("the registry is down in a Kubernetes upgrade", async (fixture) => {
  fixture.world.registryError = "proxyconnect tcp: host not found";
  fixture.repairs.set("fixRegistry", () => (fixture.world.registryError = "") === "");
  await fixture.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
  fixture.requireInTheEnd(
    "is upgraded",
    ({ config }) => config?.images.kubelet?.endsWith("1.35.1") === true,
  );
}, ONE_STEP);

fullDrill("the registry lacks a Kubernetes version", async (fixture) => {
  fixture.repairs.set("fixRegistry", () => true);
  await fixture.ctl("cluster upgrade one --kubernetes 1.35.9 --no-wait");
}, ONE_STEP);
