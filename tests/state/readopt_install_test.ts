// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { createResource, findResource, findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { TalosSession } from "../../resources/talos/talos_session.ts";
import { serves, startReadoptSite } from "./readopt_site.ts";

Deno.test("a pending installation waits for a new plan, and a later worker ends the pause", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await startReadoptSite(cleanup);
  const [plane, pending, late] = [await site.plugIn(), await site.plugIn(), await site.plugIn()];
  for (const machine of [plane, pending]) await machine.powerOff();
  await createCluster(state, [plane.uuid], [pending.uuid]);
  await until(
    "the cluster has its keys",
    async () =>
      (await findResources(state, TalosSession)).filter(({ spec }) => spec.cluster !== "")
        .length === 2,
  );
  // The server shows a worker of an unknown cluster the certificate of this cluster first.
  await createResource(state, Cluster, "another", {
    spec: (await findResource(state, Cluster, CLUSTER))?.spec ?? {},
  });
  await site.backUp();
  plane.powerOn();
  await run(`scale one --set workers --add ${late.uuid} --yes --no-wait`);
  await until("two machines run", () => serves(plane) && serves(late));

  await site.restore();
  await until(
    "both are reported",
    async () => /joined as a worker.*--install/.test(String((await check())?.differences)),
  );
  await site.resume();
  const boots = [plane.bootId, late.bootId];
  await run("readopt one --yes --wait");
  match(await run("readopt one --dry-run"), /Nothing to do/);
  await until("the worker is compared", async () => (await check())?.pending.length === 0);
  strictEqual(pending.view().stage, "maintenance");
  match(
    await run("readopt one --install --yes"),
    new RegExp(`${pending.uuid} installs Talos, which overwrites /dev/`),
  );
  match(await run("readopt one --install --yes --wait"), /Nothing to do/);
  ok(serves(pending));
  await site.untilSettled();
  deepStrictEqual([plane.bootId, late.bootId], boots);
});
