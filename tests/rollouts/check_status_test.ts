// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A health check that does not pass is reported by every view, and undoes nothing.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ctl, listResources, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

Deno.test("a check with a typo, and an outage after a patch, are reported", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  await site.settled(() => servesApi(plane) && workers.every((each) => each.view().isReady));
  let status = 200;
  const shop = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(null, { status }),
  );
  cleanup.defer(() => shop.shutdown());
  const file = await Deno.makeTempFile();
  cleanup.defer(() => Deno.remove(file));
  const run = async (...words: string[]): Promise<string> => {
    const [code, output] = await ctl(site.server, ...words);
    strictEqual(code, 0, output);
    return output;
  };
  const label = async (name: string): Promise<string> => {
    await Deno.writeTextFile(file, `machine: {nodeLabels: {${name}: a}}`);
    return await run(
      "patch",
      "create",
      name,
      "-c",
      CLUSTER,
      "--set=workers",
      "-f",
      file,
      "--yes",
      "--wait",
      "--timeout=3m",
    );
  };
  const untilPrinted = (text: RegExp, ...words: string[]) =>
    within(
      DEADLINE_MS,
      `${words[0]} prints ${text}`,
      async () => text.test((await ctl(site.server, ...words))[1]),
    );

  await run("cluster", "status", CLUSTER, "--timeout", "3m");
  const checks = [{ name: "shop", url: `http://127.0.0.1:${shop.addr.port}` }, {
    name: "typo",
    service: "shop/wbe:80",
  }];
  const set = await run(
    "cluster",
    "set",
    CLUSTER,
    "--yes",
    // A machine must stay in its health gate until the command has seen it there.
    "--control-plane-watch=5s",
    `--health-checks=${JSON.stringify(checks)}`,
  );
  match(set, /"shop" passes: the response has status 200/);
  match(set, /"typo" fails: there is no Service shop\/wbe/);
  await untilPrinted(/"typo" fails: .* cannot stop a bad patch/, "doctor");
  match(await run("cluster", "show", CLUSTER), /"shop" passes.*\n.*"typo" fails/);

  const rollout = await label("suspect");
  match(rollout, /The health check "typo" fails: .* cannot stop a bad patch/);
  match(rollout, /health check typo: ineffective: it did not pass before the change/);

  status = 503;
  const report = /change of (\S*suspect\S*): .*"shop" fails.*batuta ctl rollout undo one\/\1\n/s;
  await untilPrinted(report, "explain", "cluster", CLUSTER);
  ok(workers.every(has("suspect")));
  deepStrictEqual(await listResources(site.server.state, ConfigRollback), []);
});
