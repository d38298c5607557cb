// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** A restored server continues nothing by itself, and counts the cordons that it finds. @module */

import { deepStrictEqual, doesNotMatch, match, rejects } from "node:assert/strict";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

const SMALL = { controlPlanes: 1, workers: 2, spares: 0 };
const UPGRADE = "cluster upgrade one --talos 1.13.10 --no-wait";

const OPERATIONS: Readonly<Record<string, (fixture: Fixture) => Promise<unknown>>> = {
  "an upgrade": (fixture) => fixture.ctl(UPGRADE),
  "a patch": (fixture) => fixture.patch("a", 'machine: {sysctls: {a: "1"}}', "--no-wait"),
  "a reboot": (fixture) => fixture.ctl("machine reboot worker-1 --now --no-wait"),
  "a CA rotation": (fixture) => fixture.ctl("cluster rotate one talos-ca --no-wait"),
};

for (const [name, start] of repetitions(Object.entries(OPERATIONS))) {
  Deno.test(`${name} that was unfinished in the backup waits for a person`, async () => {
    await using fixture = await startFixture(SMALL);
    const { site, site: { calls }, world } = fixture;
    await fixture.addHealthCheck("failing");
    await fixture.ctl("rollout pause --all --for 2m");
    await start(fixture);
    await fixture.wait(0.5);
    await fixture.backUpServer()();
    world.isJobFailing = false;
    const { length } = calls.all;
    await site.keeps("no machine is changed", () => calls.all.length === length, 8 * MINUTE_MS);
    match(await fixture.ctl("explain one"), /unfinished in the\s+backup[^]*rollout resume one/);
    match(await fixture.ctl("explain"), /Action required[^]*unfinished in the\s+backup/);
    await fixture.ctl("rollout resume one");
    await site.until("it goes on", () => calls.all.length > length);
  });
}

Deno.test("a rollout that has ended or has its own pause keeps no restored cluster paused", async () => {
  await using fixture = await startFixture(SMALL);
  await fixture.patch("a", 'machine: {sysctls: {a: "1"}}', "--wait");
  await fixture.ctl("rollout pause one");
  await fixture.ctl(UPGRADE);
  await fixture.wait(0.5);
  await fixture.ctl("rollout pause one/talos");
  await fixture.ctl("rollout resume one");
  await fixture.backUpServer()();
  await fixture.wait(2);
  doesNotMatch(await fixture.ctl("explain one"), /restored/);
});

for (const verb of repetitions(["uncordon", "cordon"])) {
  Deno.test(`a node that was drained since the backup uses the budget until "machine ${verb}"`, async () => {
    await using fixture = await startFixture(SMALL);
    const [{ site }, other] = [fixture, fixture.machine("worker-2")];
    const restore = fixture.backUpServer();
    await fixture.ctl("machine drain worker-1 --no-wait");
    await fixture.wait(1);
    await restore();
    await fixture.wait(1);
    await fixture.ctl("rollout resume one");
    await fixture.wait(0.5);
    await fixture.ctl("machine reboot worker-2 --no-wait");
    const isCordoned = (): boolean => site.calls.to(other, "cordon").length > 0;
    await site.keeps("no second node is cordoned", () => !isCordoned(), 3 * MINUTE_MS);
    match(await fixture.ctl("explain one"), new RegExp(`batuta ctl machine ${verb} `));
    await fixture.ctl(`machine ${verb} worker-1`);
    await site.until("the reboot goes on", isCordoned, 3 * MINUTE_MS);
    doesNotMatch(await fixture.ctl("explain one"), /restored/);
  });
}

/** Restores a backup, since which these workers were cordoned, and removes two workers. */
async function removeAfterCordons(fixture: Fixture, cordoned: string[]): Promise<void> {
  const restore = fixture.backUpServer();
  for (const name of cordoned) await fixture.ctl(`machine cordon ${name}`);
  await restore();
  await fixture.wait(1);
  fixture.blockDrain("worker-1", "worker-2");
  await fixture.remove("worker-1");
  await fixture.remove("worker-2");
  await fixture.ctl("rollout resume one");
  await fixture.wait(2);
}

fullTest(
  "an unknown cordon uses the budget until the removal of its machine takes it over",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    await removeAfterCordons(fixture, ["worker-2"]);
    deepStrictEqual(fixture.site.calls.to(fixture.machine("worker-1"), "cordon"), []);
    doesNotMatch(await fixture.ctl("explain one"), /restored/);
    match(await fixture.refused("machine uncordon worker-2"), /leaving[^]*--cancel/);
  },
);

fullTest(
  "an unknown cordon uses the budget again when the removal of its machine is canceled",
  async () => {
    await using fixture = await startFixture({ ...SMALL, workers: 3 });
    const [{ site }, other] = [fixture, fixture.machine("worker-1")];
    await removeAfterCordons(fixture, ["worker-2"]);
    await fixture.ctl("machine wipe worker-2 --cancel");
    const isCordoned = (): boolean => site.calls.to(other, "cordon").length > 0;
    await site.keeps("no second node is cordoned", () => !isCordoned(), 3 * MINUTE_MS);
    match(await fixture.ctl("explain one"), /batuta ctl machine uncordon /);
    await fixture.ctl("machine uncordon worker-2");
    await site.until("the other removal goes on", isCordoned, 3 * MINUTE_MS);
  },
);

fullTest("a person can lift the unknown cordon of a machine whose removal waits", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 3 });
  await removeAfterCordons(fixture, ["worker-1", "worker-2"]);
  match(await fixture.ctl("explain one"), /batuta ctl machine uncordon /);
  await fixture.ctl("machine uncordon worker-1");
  const { site } = fixture;
  const isDrained = () => site.waitCodes.includes("DrainBlockedByPDB");
  await site.until("a drain begins", isDrained, 3 * MINUTE_MS);
});

Deno.test("no file of maintenance windows ends the pause of a restore, nor does a deletion", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, site: { calls } } = fixture;
  await fixture.ctl("rollout pause --all --for 1m");
  await fixture.ctl(UPGRADE);
  await fixture.wait(0.5);
  await fixture.backUpServer()();
  await fixture.wait(1);
  const { length } = calls.all;
  const header = "metadata: {type: ClusterMaintenances.batuta.altlinux.org, id: one}\n";
  const refusal = /restored[^]*rollout resume one/;
  const except = `{pause: {except: [${fixture.machine("cp-1").id}]}}`;
  for (const spec of ["{}", '{pause: {until: "2020-01-01T00:00:00Z"}}', except]) {
    await rejects(fixture.ctl("apply -f FILE", `${header}spec: ${spec}`), refusal);
  }
  await rejects(fixture.ctl("delete clustermaintenance one"), refusal);
  await fixture.ctl("cluster window create one --cron '* * * * *' --for 2h");
  await site.keeps("no machine is changed", () => calls.all.length === length, 2 * MINUTE_MS);
  await fixture.ctl("rollout resume one");
  await site.until("it goes on", () => calls.all.length > length);
  await fixture.ctl("apply -f FILE", `${header}spec: {}`);
});
