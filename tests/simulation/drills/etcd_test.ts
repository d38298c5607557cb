// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which etcd has lost its quorum or is full.

import { doesNotMatch, match } from "node:assert/strict";
import { fullTest } from "../../support/full_tier.ts";
import { startFixture } from "../world/fixture.ts";
import { drill, fullDrill } from "./drill.ts";

const MANUAL_DEFRAGMENTATION = { risks: { automaticDefragmentation: false } };

drill("lost quorum: two control planes are off", (fixture) => fixture.powerOff("cp-1", "cp-3"));

drill("lost quorum: two control planes are dead", (fixture) => fixture.kill("cp-1", "cp-3"), {
  inManual: "has lost its quorum",
});

fullDrill("lost quorum: one control plane is off, and one is dead", (fixture) => {
  fixture.kill("cp-1");
  fixture.powerOff("cp-2");
});

fullDrill(
  "lost quorum: all control planes are off",
  (fixture) => fixture.powerOff("cp-1", "cp-2", "cp-3"),
);

fullDrill("lost quorum: during a Talos upgrade", async (fixture) => {
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  const rebooting = await fixture.nextCall("reboot", "cp");
  fixture.powerOff(rebooting, rebooting === "cp-1" ? "cp-2" : "cp-1");
  fixture.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
});

drill("full etcd: nothing else is wrong", (fixture) => fixture.fillEtcd(), {
  ...MANUAL_DEFRAGMENTATION,
  inManual: "NOSPACE",
});

fullDrill("full etcd: a disk is full too", (fixture) => fixture.fillEtcd("cp-2"));

fullDrill("full etcd: a control plane is off", (fixture) => {
  fixture.powerOff("cp-2");
  fixture.fillEtcd();
}, MANUAL_DEFRAGMENTATION);

fullDrill("full etcd: a control plane is dead", (fixture) => {
  fixture.kill("cp-2");
  fixture.fillEtcd();
});

fullDrill(
  "full etcd: it waits for a removal, which waits for a health check Job",
  async (fixture) => {
    await fixture.addHealthCheck("passing");
    // An orphaned learner keeps the new control plane out of etcd until its removal has begun.
    fixture.world.etcd.add("orphan", "10.0.1.1", true).isRunning = false;
    await fixture.ctl("cluster scale one --add spare-1 --set control-planes --no-wait");
    fixture.size.controlPlanes++;
    await fixture.wait(2);
    fixture.fillEtcd();
    await fixture.remove("spare-1");
    await fixture.wait(3);
  },
  MANUAL_DEFRAGMENTATION,
);

fullTest("full etcd: a defragmentation that waits is not advised again", async () => {
  await using fixture = await startFixture({ workers: 1, spares: 0, ...MANUAL_DEFRAGMENTATION });
  fixture.kill("cp-2");
  fixture.fillEtcd();
  await fixture.wait(3);
  const explain = async () => (await fixture.run(["explain", "one"])).output;
  match(await explain(), /defragment one --now/);
  await fixture.run(["cluster", "defragment", "one", "--now"]);
  doesNotMatch(await explain(), /defragment one --now/);
});

fullTest(
  "a restored server offers to release a dead control plane that has left etcd since",
  async () => {
    await using fixture = await startFixture({ workers: 1, spares: 0 });
    fixture.kill("cp-3");
    await fixture.wait(2);
    const restore = fixture.backUpServer();
    await fixture.remove("cp-3");
    await fixture.site.until("it has left etcd", () => fixture.world.etcd.members.length === 2);
    await restore();
    await fixture.wait(2);
    await fixture.remove("cp-3");
    await fixture.ctl("rollout resume one");
    await fixture.remove("cp-2");
    await fixture.site.until("one member is left", () => fixture.world.etcd.members.length === 1);
    await fixture.wait(20);
    match((await fixture.run(["explain", "one"])).output, /machine release/);
  },
);
