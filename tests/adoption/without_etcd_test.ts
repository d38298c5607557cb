// SPDX-License-Identifier: AGPL-3.0-or-later

/** An adoption refuses a control plane that is no member of etcd. @module */

import assert from "node:assert/strict";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { checkNodes, findNodes } from "../../cli/ctl/adoption/nodes.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";

Deno.test("a control plane of Talos 1.15 is adopted only once its etcd has started", async () => {
  await using cleanup = new AsyncDisposableStack();
  const cluster = cleanup.use(
    await startStandaloneCluster({
      talosVersion: "v1.15.0",
      pace: paceAt(200),
      skipsBootstrap: true,
    }),
  );
  const talosconfig = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  await Deno.writeTextFile(talosconfig, cluster.talosconfig);
  const check = async (): Promise<void> => {
    const options = { talosconfig, nodes: cluster.addresses };
    using found = await findNodes(await readAccess(options, Date.now()));
    await checkNodes(found);
  };
  const [machine] = cluster.machines;
  assert.ok(machine);
  const signal = AbortSignal.timeout(DEADLINE_MS);
  await machine.until(({ stage }) => stage === "running", signal);
  await assert.rejects(check, /is no member of etcd.*talosctl bootstrap/);
  machine.bootstrap();
  await machine.until(({ isReady }) => isReady, signal);
  await check();
});
