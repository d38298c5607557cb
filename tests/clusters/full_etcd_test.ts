// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import { createWorld } from "../../lab/world.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { MIB, QUOTA_BYTES, startFullEtcdSite } from "./full_etcd_site.ts";

Deno.test("a requested defragmentation outlasts a crash of the server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startFullEtcdSite(cleanup, createWorld());
  const { server, state, cluster: { databases, etcd }, run } = site;
  const countListed = async () =>
    (await findResource(state, LoadBalancerConfig, CLUSTER))?.spec.endpoints.length;
  databases.write(50 * MIB);
  databases.compact(50 * MIB);
  await run(0, "cluster", "defragment", CLUSTER, "--no-wait");
  await site.until("an API server has left", async () => await countListed() === 2);
  await server.end("SIGKILL");
  await server.start();
  await site.until(
    "the run has ended",
    () => site.status().then((each) => !each?.run, () => false),
  );
  await site.until("all API servers are listed", async () => await countListed() === 3);
  deepStrictEqual(etcd.members().map(({ id }) => databases.status(id).sizeBytes / MIB), [3, 3, 3]);
});

Deno.test("a full etcd is a problem everywhere, until the guide's commands have run", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startFullEtcdSite(cleanup, createWorld());
  const { server, state, cluster: { databases }, run } = site;
  databases.write(QUOTA_BYTES);
  await site.untilReported("EtcdNoSpace", /only a larger quota/);
  await site.until("the cluster is not ready", async () => !await isReady(state));
  match(await run(0, "explain"), /alarm NOSPACE .* only a larger quota/);
  match(await run(1, "cluster", "status", CLUSTER, "--timeout=0"), /not ready.* alarm NOSPACE/);
  match(await run(1, "doctor"), /SERIOUS cluster one: etcd refuses all writes/);
  const metrics = await (await fetch(`http://127.0.0.1:${server.apiPort}/metrics`)).text();
  match(metrics, /^batuta_problems\{cluster="one",code="EtcdNoSpace".* 1$/m);
  await site.raiseQuota();
  strictEqual(databases.refusesSinceMs, undefined);
});

Deno.test("an etcd that old revisions fill is compacted through the tunnel", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startFullEtcdSite(cleanup, createWorld());
  const { cluster: { databases, etcd }, run } = site;
  databases.rewrite(QUOTA_BYTES);
  match(await run(0, "cluster", "defragment", CLUSTER), /the alarm NOSPACE is disarmed/);
  strictEqual(databases.refusesSinceMs, undefined);
  deepStrictEqual(etcd.members().map(({ id }) => databases.status(id).sizeBytes / MIB), [3, 3, 3]);
});

Deno.test("a corrupt member stays alarmed, and can be removed", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startFullEtcdSite(cleanup, createWorld());
  const { cluster: { databases, etcd }, run } = site;
  const [member] = etcd.members();
  ok(member);
  databases.raise({ memberId: member.id, type: "CORRUPT" });
  match(await run(1, "cluster", "defragment", CLUSTER), /alarm CORRUPT/);
  await run(0, "cluster", "set", CLUSTER, "--drain", "none");
  await run(0, "cluster", "scale", CLUSTER, "--remove", member.machineId, "--yes", "--no-wait");
  await site.until("the member has left", () => etcd.members().length === 2);
  ok(databases.refusesSinceMs);
});
