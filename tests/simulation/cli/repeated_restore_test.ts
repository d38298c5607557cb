// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** A repeated `backup restore latest` never brings back the data that it has replaced. @module */

import { deepStrictEqual, doesNotMatch, fail, match, strictEqual } from "node:assert/strict";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const CONTENT = { good: 1, damaged: 2 };
const RESTORE = "backup restore one latest";

/** Starts a cluster with a good backup and damaged data. `wipes` lists the wipes of etcd. */
async function startIncident(controlPlanes = 1): Promise<[Fixture, wipes: string[]]> {
  const fixture = await startFixture({ controlPlanes, workers: 1, spares: 0 });
  const wipes: string[] = [];
  fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
  fixture.losses.etcd.judgeRestore = (call, { hostname }) => {
    if (call === "wipe") wipes.push(hostname);
  };
  fixture.world.etcd.content = CONTENT.good;
  await fixture.ctl("backup create one");
  await fixture.wait(1);
  fixture.world.etcd.content = CONTENT.damaged;
  return [fixture, wipes];
}

/** Starts a restore, and interrupts the command in this phase. */
async function interruptIn(fixture: Fixture, phase: Phase, line = RESTORE): Promise<void> {
  const { site, commandTimeoutMinutes } = fixture;
  fixture.commandTimeoutMinutes = 0.1;
  strictEqual((await fixture.attempt(line)).outcome, "interrupted");
  fixture.commandTimeoutMinutes = commandTimeoutMinutes;
  await site.until(Phase[phase], () => site.list(EtcdRecoveryStatus)[0]?.spec.phase === phase);
}

Deno.test("a repeated restore follows the running one, also after a newer backup", async () => {
  const [fixture, wipes] = await startIncident(3);
  await using _ = fixture;
  await interruptIn(fixture, Phase.JOINING);
  await fixture.ctl("backup create one");
  const { outcome, output } = await fixture.run(splitWords(RESTORE), "no terminal");
  match(output, /already running[^]*was restored/);
  deepStrictEqual(
    [outcome, fixture.world.etcd.content, wipes.toSorted()],
    ["succeeded", CONTENT.good, ["cp-1", "cp-2", "cp-3"]],
  );
});

Deno.test("a restore whose client has missed its end is not repeated", async () => {
  const [fixture, wipes] = await startIncident();
  await using _ = fixture;
  await interruptIn(fixture, Phase.DONE);
  match(await fixture.refused(RESTORE), /has finished.*--restart/);
  await fixture.wait(1);
  await fixture.ctl("backup create one");
  const newer = fixture.world.etcdBackups.at(-1)?.name;
  match(await fixture.refused(RESTORE), new RegExp(`has finished.*${newer}.*--restart`));
  deepStrictEqual([fixture.world.etcd.content, wipes], [CONTENT.good, ["cp-1"]]);
  for (const line of [`backup restore one ${newer}`, `${RESTORE} --restart`]) {
    match(await fixture.ctl(`${line} --dry-run`), new RegExp(`start etcd from ${newer}`));
  }
});

Deno.test("a backup of the data that a restore has replaced is not the latest", async () => {
  const [fixture] = await startIncident();
  await using _ = fixture;
  const { world } = fixture;
  const [kept = fail("no backup")] = world.etcdBackups;
  const good = kept.name;
  await fixture.ctl("backup create one");
  // As under a longer retention.
  world.etcdBackups = [...new Set([kept, ...world.etcdBackups])];
  await fixture.restartServer();
  await fixture.wait(1);
  await fixture.ctl(`backup restore one ${good}`);
  await fixture.ctl(`${RESTORE} --restart`);
  strictEqual(fixture.world.etcd.content, CONTENT.good);
});

fullTest("--restart starts a running restore again, from the same backup", async () => {
  const [fixture, wipes] = await startIncident(3);
  await using _ = fixture;
  await interruptIn(fixture, Phase.JOINING);
  const first = fixture.world.etcd;
  fixture.world.etcd.content = CONTENT.damaged;
  await fixture.site.until("two have joined", () => first.voters.length === 2);
  await fixture.site.until(
    "no control plane is starting",
    () => fixture.site.controlPlanes.every(({ isGoingDown }) => !isGoingDown),
  );
  doesNotMatch(await fixture.ctl(`${RESTORE} --restart`), /already running/);
  deepStrictEqual([fixture.world.etcd.content, wipes.length > 3], [CONTENT.good, true]);
});

const RECORDS: Readonly<
  Record<string, (fixture: Fixture, rewind: () => Promise<void>) => unknown>
> = {
  "that only the status names": ({ world }) => {
    world.etcdBackups = world.etcdBackups.map(({ isSafetyCopy: _, ...backup }) => backup);
  },
  "that a restored server has never seen": (_fixture, rewind) => rewind(),
};

for (const [name, forget] of Object.entries(RECORDS)) {
  Deno.test(`a safety copy ${name} is marked, and is not the latest backup`, async () => {
    const [fixture] = await startIncident();
    await using _ = fixture;
    const rewind = fixture.backUpServer();
    await fixture.ctl(RESTORE);
    const [copy, good] = fixture.world.etcdBackups.toReversed();
    deepStrictEqual([copy?.content, good?.content], [CONTENT.damaged, CONTENT.good]);
    await forget(fixture, rewind);
    await fixture.restartServer();
    await fixture.wait(1);
    const { output } = await fixture.run(["backup", "list", "one"], "no terminal");
    match(output, new RegExp(`${copy?.name} .* safety copy\n${good?.name} .* backup\n`));
    const times = fixture.site.list(EtcdBackupStatus).map(({ spec }) =>
      instantMs(spec.lastBackupTime)
    );
    deepStrictEqual(times, [good?.createdMs]);
    await fixture.ctl(`${RESTORE} --restart`);
    strictEqual(fixture.world.etcd.content, CONTENT.good);
  });
}

Deno.test("a safety copy is restored only by its name", async () => {
  const [fixture] = await startIncident();
  await using _ = fixture;
  await fixture.ctl(RESTORE);
  fixture.world.etcdBackups = fixture.world.etcdBackups.slice(-1);
  await fixture.restartServer();
  await fixture.wait(1);
  match(await fixture.refused(RESTORE), /only safety copies.*backup list one/);
  await fixture.ctl(`backup restore one ${fixture.world.etcdBackups[0]?.name}`);
  strictEqual(fixture.world.etcd.content, CONTENT.damaged);
});
