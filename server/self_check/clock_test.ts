// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { clockCheck } from "./clock.ts";
import { Fleet, verdictOf } from "./testing.ts";

const DAY = 1440;

/** Each control plane is ahead of the server by these minutes; NaN does not answer. */
async function compare(...clusters: number[][]): Promise<[verdict: string, calls: number]> {
  const { state } = new Fleet();
  for (const [index, minutes] of clusters.entries()) {
    const id = `cluster-${100 + index}`;
    await putResource(state, LoadBalancerConfig, { id, spec: { endpoints: minutes.map(String) } });
    await putResource(state, ClusterStatus, { id, spec: { hasConnectedControlPlanes: true } });
  }
  let calls = 0;
  const readTime = (endpoint: string) => {
    const ms = Number(endpoint) * 60_000;
    calls++;
    return Promise.resolve(Number.isNaN(ms) ? undefined : { earliestMs: ms, latestMs: ms });
  };
  return [await verdictOf(clockCheck(state, readTime, () => 0)), calls];
}

Deno.test("the server's clock is wrong if every control plane that answers says so", async () => {
  match((await compare([3 * DAY, NaN], [3 * DAY]))[0], /clock is 3 days behind/);
  match((await compare([-120]))[0], /clock is 2 hours ahead/);
  match((await compare([-6, -DAY]))[0], /clock is 6 minutes ahead/);
});

Deno.test("the wrong clocks of some machines, or their silence, do not blame the server", async () => {
  deepStrictEqual(await compare([4, 4, 4], [4]), ["passed", 1]);
  deepStrictEqual(await compare([DAY, DAY, DAY, DAY, DAY], [0]), ["passed", 2]);
  strictEqual((await compare([DAY, -DAY]))[0], "unknown");
  strictEqual((await compare([NaN]))[0], "unknown");
  strictEqual((await compare())[0], "unknown");
});

Deno.test("one cluster or site with a wrong clock does not blame the server of others", async () => {
  strictEqual((await compare([DAY, DAY, DAY], [NaN]))[0], "unknown");
  const site = (clusters: number, minutes: number) => Array(clusters).fill([minutes]);
  strictEqual((await compare(...site(6, DAY), [0]))[0], "passed");
  strictEqual((await compare(...site(40, DAY), ...site(10, 0)))[0], "passed");
  const [verdict, calls] = await compare(...site(50, DAY));
  match(verdict, /clock is 24 hours behind/);
  ok(calls <= 15);
});
