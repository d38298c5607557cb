// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which the usual first advice would be useless or impossible.

import { doesNotMatch, match } from "node:assert/strict";
import { Disks } from "../world/disks.ts";
import { startFixture } from "../world/fixture.ts";
import { takeManualStep } from "../world/manual_steps.ts";
import { drill } from "./drill.ts";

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

drill("the CNI of a worker hangs", async (fixture) => {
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

drill("a clone of a worker is started", (fixture) => {
  fixture.machine("worker-1").copiedUntilMs = Infinity;
  fixture.requireInTheEnd("has no clone", ({ copiedUntilMs }) => copiedUntilMs === 0);
}, ONE_STEP);

drill("a kubelet crashes in a locked cluster", async (fixture) => {
  await fixture.ctl("cluster lock one");
  fixture.crashKubelet("cp-3");
}, ONE_STEP);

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
