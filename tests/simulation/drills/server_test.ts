// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which the server was restored from a backup.

import assert from "node:assert/strict";
import { drill, fullDrill } from "./drill.ts";

drill("restored server: a worker has joined since the backup", async (fixture) => {
  const restore = fixture.backUpServer();
  await fixture.ctl("cluster scale one --add spare-1");
  fixture.size.workers++;
  await restore();
}, { inManual: "was restored from a backup" });

fullDrill(
  "restored server: a worker that has joined since the backup is not back yet",
  async (fixture) => {
    const restore = fixture.backUpServer();
    await fixture.ctl("cluster scale one --add spare-1");
    fixture.size.workers++;
    fixture.powerOff("spare-1");
    await restore();
    await fixture.wait(1);
    assert.match(
      await fixture.ctl("explain one"),
      /Remedy 1: +Wait[^]*Remedy 2: +Continue without/,
    );
    fixture.machine("spare-1").switchOn();
  },
);

fullDrill("restored server: a patch was applied since the backup", async (fixture) => {
  const restore = fixture.backUpServer();
  await fixture.patch("label", 'machine: {nodeLabels: {a: "1"}}', "--wait");
  await restore();
});

drill("restored server: a removal was canceled since the backup", async (fixture) => {
  await fixture.ctl("rollout pause one");
  await fixture.ctl("cluster scale one --remove worker-3 --no-wait");
  const restore = fixture.backUpServer();
  await fixture.ctl("machine wipe worker-3 --cancel");
  await restore();
});

fullDrill("restored server: a worker is dead", async (fixture) => {
  const restore = fixture.backUpServer();
  fixture.kill("worker-1");
  await restore();
});

fullDrill("restored server: etcd has lost its quorum", async (fixture) => {
  const restore = fixture.backUpServer();
  fixture.powerOff("cp-1", "cp-2");
  await restore();
});
