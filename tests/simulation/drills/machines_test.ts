// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which machines fail outside any operation.

import { doesNotMatch, match } from "node:assert/strict";
import { drill, fullDrill } from "./drill.ts";

fullDrill("a worker is off", (fixture) => fixture.powerOff("worker-2"));

drill("a worker is dead", (fixture) => fixture.kill("worker-2"), {
  inManual: "Replace worker-2",
  isRequiredInGit: true,
});

fullDrill("a worker is dead, and no machine is free", (fixture) => fixture.kill("worker-2"), {
  spares: 0,
});

fullDrill("a worker is dead, and no machine can be added", (fixture) => {
  fixture.impossible.add("addMachine");
  fixture.size.workers--;
  fixture.kill("worker-2");
}, { controlPlanes: 1, spares: 0 });

drill("a control plane is dead", (fixture) => fixture.kill("cp-1"));

fullDrill("a control plane has no network", (fixture) => fixture.unplug("cp-2"));

drill("a kubelet keeps crashing", (fixture) => fixture.crashKubelet("worker-1"));

fullDrill("a worker has a new mainboard", (fixture) => fixture.replaceMainboard("worker-1"));

drill("a worker was reset with talosctl", (fixture) => fixture.resetByHand("worker-3"));

fullDrill("a locked worker is dead", async (fixture) => {
  await fixture.ctl("rollout skip worker-2");
  fixture.kill("worker-2");
});

fullDrill("a worker dies in a paused cluster", async (fixture) => {
  await fixture.ctl("rollout pause one");
  fixture.kill("worker-2");
});

fullDrill("a control plane and a worker are dead", (fixture) => fixture.kill("cp-3", "worker-1"));

fullDrill(
  "a canary whose patch was rolled back is out of service, and not lost",
  async (fixture) => {
    await fixture.patch(
      "bad",
      "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}",
      "--set workers",
    );
    await fixture.wait(6);
    await fixture.ctl("machine out-of-service worker-1 --reason fan --power-off");
    await fixture.wait(6);
    const output = await fixture.ctl("explain one");
    match(output, /rolled back/);
    doesNotMatch(output, /MachineDisconnected|MachinePoweredOff|machine replace/);
  },
  { controlPlanes: 1, workers: 1 },
);
