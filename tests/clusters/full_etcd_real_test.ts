// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { createKubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { type RealMember, startRealEtcd } from "../support/real_etcd.ts";
import { MIB, QUOTA_BYTES, startFullEtcdSite } from "./full_etcd_site.ts";

const programs = findKubernetesPrograms();

const CONFIG_MAPS = "/api/v1/namespaces/default/configmaps";
const VALUE = new Uint8Array(MIB / 4).toBase64();

/** The requests of one kind. */
interface Tally {
  sent: number;
  slowestMs: number;
  readonly failures: string[];
}

/**
 * Reads and writes ConfigMaps through the load balancer, from inside the tunnel. One client connects
 * for each pair of requests, and three keep their connections. Nothing is retried.
 */
function startRequests(from: EmulatedMachine, endpoint: string, directory: string) {
  const read = (name: string): string => Deno.readTextFileSync(`${directory}/plane-0/${name}`);
  const pair = (name: string) => ({
    crt: read(`${name}.crt`),
    key: new Secret(read(`${name}.key`)),
  });
  const [target, client] = [
    { cluster: CLUSTER, endpoints: [endpoint], authority: pair("issuer") },
    pair("client"),
  ];
  const connect = () =>
    createKubernetesCaller({
      net: { dial: (host, port) => from.dial({ host, port }, AbortSignal.timeout(30_000)) },
      clock: systemClock,
      issueClientCertificate: () => Promise.resolve(client),
      answerMs: 30_000,
    });
  const reads: Tally = { sent: 0, slowestMs: 0, failures: [] };
  const writes: Tally = { sent: 0, slowestMs: 0, failures: [] };
  const stop = new AbortController();
  const loop = async (keepsConnection: boolean): Promise<void> => {
    const kept = connect();
    while (!stop.signal.aborted) {
      const caller = keepsConnection ? kept : connect();
      const body = JSON.stringify({ metadata: { generateName: "request-" } });
      const write = {
        method: "POST",
        target: CONFIG_MAPS,
        body,
        headers: { "content-type": "application/json" },
      };
      const get = { method: "GET", target: "/api/v1/namespaces/default" };
      for (const [tally, request] of [[reads, get], [writes, write]] as const) {
        const startMs = performance.now();
        const { status, text } = await caller.call(target, request)
          .catch((error) => ({ status: 599, text: formatError(error) }));
        tally.sent++;
        tally.slowestMs = Math.max(tally.slowestMs, Math.round(performance.now() - startMs));
        if (status >= 300) tally.failures.push(text);
      }
      if (!keepsConnection) caller.close();
      await systemClock.sleep(400, stop.signal);
    }
    kept.close();
  };
  const loops = Promise.all([true, true, true, false].map(loop));
  const end = async (): Promise<void> => {
    stop.abort();
    await loops;
  };
  return { reads, writes, end, [Symbol.asyncDispose]: end };
}

function report(what: string, { reads, writes }: Record<"reads" | "writes", Tally>): void {
  for (const [kind, { sent, failures, slowestMs }] of Object.entries({ reads, writes })) {
    console.log(
      `${what}: ${failures.length} of ${sent} ${kind} failed; the slowest took ${slowestMs} ms`,
    );
  }
}

/** Writes values of 256 KiB, and returns whether etcd has stored them all. */
async function put(member: RealMember, count: number, keyOf: (index: number) => string) {
  for (let index = 0; index < count; index++) {
    const request = { key: btoa(keyOf(index)), value: VALUE };
    const error = await member.call("kv/put", request).then(() => "", formatError);
    if (error === "") continue;
    match(error, /database space exceeded/);
    return false;
  }
  return true;
}

/** Drops the history, as an API server does every five minutes. */
async function compact(member: RealMember): Promise<void> {
  const { revision } = (await member.call("maintenance/status")).header;
  await member.call("kv/compaction", { revision, physical: true });
}

/** Starts a cluster on three real etcd members. */
async function startRealSite(cleanup: AsyncDisposableStack) {
  ok(programs);
  const { world, members, directory } = await startRealEtcd(cleanup, programs, QUOTA_BYTES);
  const site = await startFullEtcdSite(cleanup, world);
  const [[member], [machine]] = [members, site.machines];
  ok(member && machine);
  const balancer = await findResource(site.state, LoadBalancerConfig, CLUSTER);
  const endpoint = new URL(balancer?.spec.siderolinkEndpoint ?? "").host;
  const statuses = () => Promise.all(members.map((each) => each.call("maintenance/status")));
  const untilRun = async (what: string, hasDisarmed: boolean): Promise<void> => {
    await site.until(what, async () => {
      const status = await site.status();
      return status?.finished !== undefined && !status.run && status.hasDisarmed === hasDisarmed;
    });
    const { error, results = [] } = await site.status() ?? {};
    strictEqual(error, "");
    const sizes = (await statuses()).map(({ dbSize }) => Math.round(Number(dbSize) / MIB));
    ok(sizes.every((size) => size < 64), `${sizes}`);
    console.log(
      `${what}: files of ${sizes} MiB after ${results.map((each) => each.durationMs)} ms`,
    );
  };

  const send = () => startRequests(machine, endpoint, directory);
  return { site, members, member, statuses, untilRun, startRequests: send };
}

Deno.test("a defragmentation of a real etcd fails no request (needs Kubernetes and etcd)", {
  ignore: programs === undefined,
}, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { site, members, member, statuses, untilRun, startRequests } = await startRealSite(cleanup);
  // Only the test starts a run, so none overlaps with the writes that prepare it.
  await site.run("cluster", "set", CLUSTER, "--defragment", "off");
  ok(await put(member, 120, (index) => `data-${index}`));

  await t.step("the members are defragmented in turn, the leader last", async () => {
    ok(await put(member, 160, () => "history"));
    await compact(member);
    await using requests = startRequests();
    await site.run("cluster", "defragment", CLUSTER, "--no-wait");
    await untilRun("routine", false);
    await requests.end();
    report("routine", requests);
    deepStrictEqual([requests.reads.failures, requests.writes.failures], [[], []]);
    const [{ leader } = {}] = await statuses();
    const last = (await site.status())?.results.at(-1)?.machine;
    strictEqual(last, members.find(({ realId }) => realId === leader)?.machineId);
  });

  await t.step("one rewritten key fills etcd, and only the alarm fails requests", async () => {
    await using requests = startRequests();
    ok(!await put(member, 800, () => "history"));
    const problem = /^batuta_problems\{cluster="one",code="EtcdNoSpace".* 1$/m;
    await site.until("the alarm is reported", async () => problem.test(await site.readMetrics()));
    await site.until("a write has failed", () => requests.writes.failures.length > 0);
    await site.run("cluster", "set", CLUSTER, "--defragment", "auto");
    await untilRun("NOSPACE", true);
    await requests.end();
    report("NOSPACE", requests);
    deepStrictEqual(requests.reads.failures, []);
    for (const text of requests.writes.failures) match(text, /database space exceeded/);
    ok(await put(member, 1, () => "history"));
    await site.until("the cluster is ready", () => isReady(site.state));
  });
});
