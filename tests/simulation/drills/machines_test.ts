// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Drills in which machines fail outside any operation.

import { drill } from "./drill.ts";

drill("a worker is off", (scene) => scene.powerOff("worker-2"));

drill("a worker is dead", (scene) => scene.kill("worker-2"), { inManual: "Replace worker-2" });

drill("a worker is dead, and no machine is free", (scene) => scene.kill("worker-2"), { spares: 0 });

drill("a control plane is dead", (scene) => scene.kill("cp-1"));

drill("a control plane has no network", (scene) => scene.unplug("cp-2"));

drill("a kubelet keeps crashing", (scene) => scene.crashKubelet("worker-1"));

drill("a worker has a new mainboard", (scene) => scene.replaceMainboard("worker-1"));

drill("a worker was reset with talosctl", (scene) => scene.resetByHand("worker-3"));

drill("a locked worker is dead", async (scene) => {
  await scene.ctl("machine lock worker-2");
  scene.kill("worker-2");
});

drill("a worker dies in a paused cluster", async (scene) => {
  await scene.ctl("rollout pause one");
  scene.kill("worker-2");
});

drill("a control plane and a worker are dead", (scene) => scene.kill("cp-3", "worker-1"));
