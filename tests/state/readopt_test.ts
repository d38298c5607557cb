// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { createCluster, isReady } from "../support/emulated_cluster.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { serves, startReadoptSite } from "./readopt_site.ts";

Deno.test("a restored server learns the stages whose events it had received before", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await startReadoptSite(cleanup);
  const [plane, old, spare] = [await site.plugIn(), await site.plugIn(), await site.plugIn()];
  const isInMaintenance = async ({ uuid }: EmulatedMachine) =>
    (await findResource(state, MachineStatus, uuid))?.spec.maintenance;
  await createCluster(state, [plane.uuid], [old.uuid]);
  await until("the cluster is ready", () => isReady(state));
  await site.backUp();
  await run(`scale one --set workers --add ${spare.uuid} --remove ${old.uuid} --yes --no-wait`);
  await until(
    "the worker is replaced",
    async () => serves(spare) && await isInMaintenance(old) === true,
  );
  await site.untilSettled();
  const late = await site.plugIn();

  // The fixture reboots the machines to save time. Without a reboot, they would repeat no event.
  for (const { quirks } of [old, spare, late]) quirks.losesStatusEvents = true;
  await site.restore();
  await until("the new worker is reported", async () => (await check())?.unlisted.length === 1);
  await run("readopt one --yes");
  await until("both are compared", async () => (await check())?.pending.length === 0);
  await until(
    "the reset machine and the new one are in maintenance",
    async () => await isInMaintenance(old) === true && await isInMaintenance(late) === true,
  );
  deepStrictEqual(await isInMaintenance(spare), false);
});

Deno.test("machines that joined or changed their role after the backup are taken back", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await startReadoptSite(cleanup);
  const [old, moved] = [await site.plugIn(), await site.plugIn()];
  await createCluster(state, [old.uuid], [moved.uuid]);
  await until("the cluster is ready", () => isReady(state));
  await site.backUp();
  const unseen = await site.plugIn();
  const hasLeft = async ({ uuid }: EmulatedMachine) =>
    !await findResource(state, MachineSetNode, uuid);
  await run(`scale one --set workers --add ${unseen.uuid} --remove ${moved.uuid} --yes --no-wait`);
  await until("the worker leaves", () => hasLeft(moved));
  await run(
    `scale one --set control-planes --add ${moved.uuid} --remove ${old.uuid} --yes --no-wait`,
  );
  await until("the control plane is replaced", async () => await hasLeft(old) && serves(unseen));

  await site.restore();
  await until("all three are reported", async () => {
    const { unlisted = [], differences = [] } = await check() ?? {};
    return unlisted.length === 2 && String(differences).includes(`${old.uuid} was reset`);
  });
  const before = site.disruptions();
  await until(
    "the reset machine has a reason",
    async () => new RegExp(`ConfigStatus.*${old.uuid} (Members|Etcd)`).test(await site.waits()),
  );
  doesNotMatch(await site.waits(), /EtcdDataLost/);
  match(await run(`scale one --set workers --add ${unseen.uuid} --dry-run`, 1), /readopt one/);
  match(await run("readopt one --yes"), /moves from one-workers to one-control-planes/);
  await until("both are compared", async () => (await check())?.pending.length === 0);
  await run(`scale one --remove ${old.uuid} --yes --no-wait`);
  await site.resume();
  await until("the reset machine leaves", () => hasLeft(old));
  await site.untilSettled();
  deepStrictEqual(site.disruptions(), before);
});
