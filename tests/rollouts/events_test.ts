// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The events tell the story of a bad patch after the patch is gone and the server has restarted.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { ctl, within } from "../support/server_process.ts";
import { DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

const BAD = "machine: {kubelet: {extraArgs: {max-pods: too-many}}}\n";

interface Row {
  readonly id: string;
  readonly reason: string;
  readonly machine: string;
  readonly text: string;
  readonly evidence: readonly string[];
}

Deno.test("a rollback stays on record after a revert and a restart", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server } = site;
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  const areWhole = () => workers.every((each) => each.view().isReady && !has("too-many")(each));
  const events = async (...more: string[]): Promise<Row[]> =>
    JSON.parse((await ctl(server, "events", "--since", "12h", "-o", "json", ...more))[1]);
  const until = (reason: string) =>
    within(DEADLINE_MS, reason, async () => {
      const reply = await fetch(
        `http://127.0.0.1:${server.apiPort}/api/v1/rpc/batuta.HistoryService/ListEvents`,
        {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ cluster: "one" }),
        },
      );
      const { events }: { events: Row[] } = await reply.json();
      return events.some((each) => each.reason === reason);
    });
  await site.settled(() => servesApi(plane) && areWhole());

  await site.patch("500-pods", BAD, "workers");
  await until("RollbackFinished");
  strictEqual((await ctl(server, "rollout", "undo", "--yes"))[0], 0);
  await until("RolloutFinished");
  await site.settled(areWhole);
  const before = await events();
  await server.end("SIGTERM");
  await server.start();
  await site.settled(areWhole);

  const after = await events();
  deepStrictEqual(after, before);
  const story = after.slice(after.findIndex(({ text }) => text.includes("500-pods")))
    .filter(({ reason }) => /^(Resource|Rollout|Rollback|Patch|Configuration)/.test(reason));
  const expected = [
    /created config patch "500-pods"$/,
    /^Rolling out config patch "500-pods"$/,
    /^\S+ got a new configuration \(.*max-pods/,
    /^Rolled back config patch "500-pods" on \S+: kubelet keeps exiting: .*invalid argument "too-many"/,
    /^The rollout of config patch "500-pods" stopped at a rollback; it reached 1 of 3 machines$/,
    /^\S+ got its earlier configuration back/,
    /^\S+ is healthy again after the rollback$/,
    /deleted config patch "500-pods"$/,
    /^Removing config patch "500-pods"$/,
    /^The rollout of config patch "500-pods" finished after \w+; it changed 0 of 3 machines$/,
  ];
  const [, text] = await ctl(server, "events", "--since", "12h");
  strictEqual(story.length, expected.length, text);
  for (const [at, pattern] of expected.entries()) match(story[at]?.text ?? "", pattern, text);
  match(text, /one +rollback +! Rolled back .*\n {4}\| /);

  const { machine = "", evidence = [] } = story[3] ?? {};
  ok(evidence.some((line) => line.includes("too-many")));
  deepStrictEqual(
    (await events("--machine", machine, "--kind", " Rollback,")).map(({ reason }) => reason),
    ["PatchRolledBack", "ConfigurationApplied", "RollbackFinished"],
  );
  match((await ctl(server, "events", "--kind", "rolout"))[1], /no kind "rolout"; the kinds are/);
  match((await ctl(server, "events", "-c", "two"))[1], /there is no cluster "two"/);
});
