// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A patch is rolled back after its rollout has ended, and keeps no machine from joining.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const maxPods = (count: number) => `machine: {kubelet: {extraArgs: {max-pods: '${count}'}}}\n`;
const [isOld, isNew] = [has('max-pods: "200"'), has('max-pods: "201"')];

Deno.test("a kubelet that fails after the rollout takes the patch from its worker", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server } = site;
  await site.patch("500-pods", maxPods(200), "workers");
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  const areReady = () => workers.every((each) => each.view().isReady);
  const rollbacks = async () =>
    (await listResources(server.state, ConfigRollback)).map(({ spec }) => spec.isComplete);
  await site.settled(() => servesApi(plane) && areReady());
  await site.patch("500-pods", maxPods(201), "workers");
  await site.settled(() => workers.every(isNew));
  strictEqual((await ctl(server, "cluster", "status", "one", "--timeout", "60s"))[0], 0);

  await t.step(
    "the failing worker is rolled back, and the other keeps the patch",
    async () => {
      const [failing, other] = workers;
      ok(failing && other);
      failing.failService("kubelet");
      await within(DEADLINE_MS, "a worker is rolled back", () => workers.some(isOld));
      deepStrictEqual([isOld(failing), isOld(other)], [true, false]);
      await within(
        DEADLINE_MS,
        "the rollback is complete",
        async () => (await rollbacks()).join() === "true",
      );
      ok(isOld(failing) && isNew(other) && areReady());
      let text = "";
      await within(DEADLINE_MS, "the explanation follows the rollback", async () => {
        [, text] = await ctl(server, "explain", "cluster", "one");
        return !text.includes("is being rolled back");
      });
      match(text, /a change was rolled back: kubelet .*\(config patch "500-pods"\)/);
      match(text, /batuta ctl rollout resume one\/config/);
    },
  );

  await t.step("a new worker joins with the earlier patch, and a retry reaches it", async () => {
    const added = await site.add("workers");
    workers.push(added);
    await within(DEADLINE_MS, "the new worker is ready", () => {
      ok(!isNew(added));
      return isOld(added) && areReady();
    });
    strictEqual((await ctl(server, "rollout", "resume", "one/config"))[0], 0);
    await site.settled(() => workers.every(isNew));
    deepStrictEqual(await rollbacks(), []);
  });
});
