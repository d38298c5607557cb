// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The `ctl explain` of release 0.2.0 walks the resources itself, so it depends on their form.

import { match } from "node:assert/strict";
import { startEmptyCluster } from "../rollouts/empty_cluster.ts";
import { releaseTest, run } from "./release.ts";

await releaseTest("23b901b7", async (source) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const machines = [
    await site.add("control-planes"),
    await site.add("workers"),
    await site.add("workers"),
  ];
  await site.settled(() => machines.every((machine) => machine.view().isReady));
  await site.patch("500-kubelet", "machine: {kubelet: {extraArgs: {no-such-flag: x}}}", "workers");
  await site.stopped("workers", /kubelet is not/);
  const endpoint = `http://127.0.0.1:${site.server.apiPort}`;
  const args = `run -A --no-check main.ts ctl explain cluster one --endpoint ${endpoint}`;
  // The command exits with 1 for a problem.
  const output = await run(source, Deno.execPath(), ...args.split(" "))
    .catch(({ stdout, stderr }) => stdout + stderr);
  match(output, /config\s+patch\s+"500-kubelet"/);
});
