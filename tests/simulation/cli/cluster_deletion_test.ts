// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** The deletion of a cluster wipes or names every machine that has the cluster's keys. @module */

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const DELETE = "cluster delete one";

async function startUnprotected(workers = 1): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers, spares: 1 });
  await fixture.ctl("cluster set one --deletion-protection off");
  return fixture;
}

/** Restores a backup of the server, after which spare-1 has joined. These machines are off then. */
async function restoreOlderBackup(fixture: Fixture, ...off: string[]): Promise<void> {
  const restore = fixture.backUpServer();
  await fixture.site.user.add(fixture.machine("spare-1"), false);
  await fixture.site.until("it has joined", () => fixture.world.nodes.size === 3);
  await fixture.wait(2);
  fixture.powerOff(...off);
  await restore();
  await fixture.wait(2);
}

/** Deletes the cluster, and returns the output and the machines that keep their configuration. */
async function deleteCluster(fixture: Fixture): Promise<[string, string[]]> {
  const { losses, world: { machines } } = fixture;
  losses.acceptsDataLoss = losses.acceptsOutage = true;
  for (const { id } of machines) losses.erasable.add(id);
  const output = await fixture.ctl(DELETE);
  return [output, machines.filter(({ config }) => config).map(({ hostname }) => hostname)];
}

Deno.test("the plan names a machine whose removal was already waiting", async () => {
  await using fixture = await startUnprotected(2);
  fixture.blockDrain("worker-2");
  await fixture.remove("worker-2");
  await fixture.wait(1);
  match(await fixture.ctl(`${DELETE} --dry-run`), /Wipes 2 machines of one-workers.*worker-2/);
});

Deno.test("a member that joined after the server's backup is taken back, named and wiped", async () => {
  await using fixture = await startUnprotected();
  await restoreOlderBackup(fixture);
  match(await fixture.refused(DELETE), /joined after[^]*batuta ctl cluster readopt one"/);
  match(await fixture.refused("delete cluster one"), /cluster readopt one/);
  await fixture.ctl("cluster readopt one");
  await fixture.site.until(
    "it is read",
    () => !fixture.site.list(RestoreCheck)[0]?.spec.nodes?.unknown.length,
  );
  const [output, configured] = await deleteCluster(fixture);
  match(output, /Wipes 2 machines of one-workers.*spare-1/);
  doesNotMatch(output, /data and keys/);
  deepStrictEqual(configured, []);
});

Deno.test("a newer member that is off holds the deletion until it is given up, and is reported when it returns", async () => {
  await using fixture = await startUnprotected();
  await restoreOlderBackup(fixture, "spare-1");
  match(await fixture.refused(DELETE), /Node "[^]*readopt one --forget-missing/);
  await fixture.ctl("cluster readopt one --forget-missing");
  const [output, configured] = await deleteCluster(fixture);
  match(output, /Leaves the data and keys of one on 1 Node/);
  deepStrictEqual(configured, ["spare-1"]);
  const spare = fixture.machine("spare-1");
  spare.switchOn();
  await fixture.wait(3);
  const { output: findings } = await fixture.run(["doctor"], "no terminal");
  match(findings, /data and keys of a cluster that this server\s+does not know/);
});

Deno.test("a restored cluster whose control planes are lost can still be deleted", async () => {
  await using fixture = await startUnprotected();
  await restoreOlderBackup(fixture, "cp-1", "spare-1");
  match(await fixture.refused(DELETE), /has not listed its members[^]*--forget-missing/);
  await fixture.ctl("cluster readopt one --forget-missing");
  match(await fixture.ctl(`${DELETE} --dry-run`), /has not listed its Nodes/);
});
