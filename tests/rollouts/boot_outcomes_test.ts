// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Machines that return from a boot as ready, although their CNI crashes.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { CLUSTER, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { bringUp, startUpgradeSite } from "../support/talos_site.ts";

Deno.test("an outcome fault after a boot stops the operation at that machine", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startUpgradeSite(cleanup, 3);
  const { server, state, machines: [, ...workers] } = site;
  const { pods } = await bringUp(site, 1);
  const operations = {
    "a reboot": ["reboot", CLUSTER, "--timeout", "6m"],
    "a Talos upgrade": ["upgrade", CLUSTER, "--talos", "1.12.12", "--timeout", "6m"],
  };
  for (const [name, args] of Object.entries(operations)) {
    await t.step(name, async () => {
      const boots = workers.map(({ bootId }) => bootId);
      const booted = () => workers.filter(({ bootId }, at) => bootId !== boots[at]);
      let node = "";
      for (const worker of workers) {
        const { hostname } = worker.view();
        cleanup.defer(worker.onChange(() => {
          if (node === "" && booted().includes(worker)) pods.setCniCrashing(node = hostname, true);
        }));
      }
      const command = ctl(server, "cluster", ...args, "--yes");
      // A healthy worker passes in about a second, and its successor goes down at once.
      let heldPolls = 0;
      await within(DEADLINE_MS, "the crashing pod keeps holding the machine", async () => {
        const waits = await listResources(state, ControllerWait);
        const isHeld = waits.some(({ spec }) => /kube-flannel is not ready/.test(spec.reason));
        return (heldPolls += Number(isHeld)) > 30 || booted().length > 1;
      });
      strictEqual(booted().length, 1);
      pods.setCniCrashing(node, false);
      const [code, output] = await command;
      deepStrictEqual([code, booted().length], [0, 2], output);
    });
  }
});
