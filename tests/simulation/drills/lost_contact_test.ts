// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which the server hears nothing of a cluster.

import { drill, fullDrill } from "./drill.ts";

const ALL = ["cp-1", "cp-2", "cp-3", "worker-1", "worker-2", "worker-3"];

drill("a running cluster loses its way to the server", (fixture) => {
  const machines = ALL.map((name) => fixture.machine(name));
  const boots = new Map(machines.map((machine) => [machine, machine.boots]));
  for (const machine of machines) machine.tunnelCutUntilMs = Infinity;
  fixture.impossible.add("powerOn");
  fixture.repairs.set("restoreNetwork", () => {
    for (const machine of machines) machine.tunnelCutUntilMs = 0;
    return true;
  });
  fixture.requireInTheEnd("has not rebooted", (machine) => machine.boots === boots.get(machine));
}, { maxSteps: 1, inManual: "lost contact" });

fullDrill("a whole cluster loses its power", (fixture) => fixture.powerOff(...ALL), {
  maxSteps: 1,
});

fullDrill("a worker stays dead after a power cut", (fixture) => {
  fixture.powerOff(...ALL);
  fixture.kill("worker-2");
});
