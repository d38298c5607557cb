// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Drills in which etcd has lost its quorum or is full.

import { drill } from "./drill.ts";

const MANUAL_DEFRAGMENTATION = { risks: { automaticDefragmentation: false } };

drill("lost quorum: two control planes are off", (scene) => scene.powerOff("cp-1", "cp-3"));

drill("lost quorum: two control planes are dead", (scene) => scene.kill("cp-1", "cp-3"), {
  inManual: "has lost its quorum",
});

drill("lost quorum: one control plane is off, and one is dead", (scene) => {
  scene.kill("cp-1");
  scene.powerOff("cp-2");
});

drill("lost quorum: all control planes are off", (scene) => scene.powerOff("cp-1", "cp-2", "cp-3"));

drill("lost quorum: during a Talos upgrade", async (scene) => {
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  const rebooting = await scene.nextCall("reboot", "cp");
  scene.powerOff(rebooting, rebooting === "cp-1" ? "cp-2" : "cp-1");
  scene.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
});

drill("full etcd: nothing else is wrong", (scene) => scene.fillEtcd(), {
  ...MANUAL_DEFRAGMENTATION,
  inManual: "NOSPACE",
});

drill("full etcd: a disk is full too", (scene) => scene.fillEtcd("cp-2"));

drill("full etcd: a control plane is off", (scene) => {
  scene.powerOff("cp-2");
  scene.fillEtcd();
}, MANUAL_DEFRAGMENTATION);

drill("full etcd: a control plane is dead", (scene) => {
  scene.kill("cp-2");
  scene.fillEtcd();
});

drill("full etcd: it waits for a removal, which waits for a health check Job", async (scene) => {
  await scene.addHealthCheck("passing");
  // An orphaned learner keeps the new control plane out of etcd until its removal has begun.
  scene.world.etcd.add("orphan", "10.0.1.1", true).isRunning = false;
  await scene.ctl("cluster scale one --add spare-1 --set control-planes --no-wait");
  scene.size.controlPlanes++;
  await scene.wait(2);
  scene.fillEtcd();
  await scene.remove("spare-1");
  await scene.wait(3);
}, MANUAL_DEFRAGMENTATION);
