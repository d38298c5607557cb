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
  const isListed = ({ labId }: RealMember) =>
    site.cluster.etcd.members().some(({ id }) => id === labId);
  const statuses = () =>
    Promise.all(members.filter(isListed).map((each) => each.call("maintenance/status")));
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

const REAL = { ignore: programs === undefined };

Deno.test("at 80% of the quota, no request fails (needs Kubernetes and etcd)", REAL, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, members, member, statuses, untilRun, startRequests } = await startRealSite(cleanup);
  ok(await put(member, 120, (index) => `data-${index}`));
  while (Number((await member.call("maintenance/status")).dbSize) < 0.82 * QUOTA_BYTES) {
    ok(await put(member, 2, () => "history"));
  }
  await compact(member);
  // A compaction rewrites pages, which can fill the file. That is the next test's case.
  const sizes = (await statuses()).map(({ dbSize }) => Number(dbSize));
  ok(sizes.every((size) => size < QUOTA_BYTES - MIB), `the set-up has filled etcd: ${sizes}`);
  await using requests = startRequests();
  await untilRun("routine", false);
  await requests.end();
  report("routine", requests);
  deepStrictEqual([requests.reads.failures, requests.writes.failures], [[], []]);
  const [{ leader } = {}] = await statuses();
  const last = (await site.status())?.results.at(-1)?.machine;
  strictEqual(last, members.find(({ realId }) => realId === leader)?.machineId);
});

Deno.test(
  "at the quota, only the alarm fails requests (needs Kubernetes and etcd)",
  REAL,
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const { site, member, untilRun, startRequests } = await startRealSite(cleanup);
    ok(await put(member, 120, (index) => `data-${index}`));
    await using requests = startRequests();
    ok(!await put(member, 800, () => "history"));
    const fullMs = Date.now();
    await untilRun("NOSPACE", true);
    console.log(`NOSPACE: disarmed after ${Math.round((Date.now() - fullMs) / 1000)} s`);
    await requests.end();
    report("NOSPACE", requests);
    deepStrictEqual(requests.reads.failures, []);
    ok(requests.writes.failures.length > 0);
    for (const text of requests.writes.failures) match(text, /database space exceeded/);
    ok(await put(member, 1, () => "history"));
    await site.until("the cluster is ready", () => isReady(site.state));
  },
);

Deno.test(
  "one rewritten key fills etcd, which recovers beside a former member (needs Kubernetes and etcd)",
  REAL,
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const { site, members, member, untilRun } = await startRealSite(cleanup);
    const dead = site.machines.find(({ uuid }) => uuid === members[2]?.machineId);
    ok(dead);
    await dead.powerOff();
    await members[2]?.stop?.();
    await site.run(0, "cluster", "scale", CLUSTER, "--remove", dead.uuid, "--yes", "--no-wait");
    await site.until("the member has left", () => site.cluster.etcd.members().length === 2);
    ok(!await put(member, 1_000, () => "history"));
    await untilRun("former member", true);
    ok(await put(member, 1, () => "history"));
  },
);

Deno.test("the guide's commands raise the quota (needs Kubernetes and etcd)", REAL, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { site, members, member } = await startRealSite(cleanup);
  // At first an eighth of the file is free pages, so the server ends the alarm by itself.
  await site.until("the data fills the quota", async () => {
    await put(member, 800, () => crypto.randomUUID());
    return /only a larger quota/.test((await site.status())?.error ?? "");
  });
  await site.untilReported("EtcdNoSpace", /only a larger quota/);
  await site.raiseQuota();
  deepStrictEqual(members.map(({ quotaBytes }) => quotaBytes), Array(3).fill(4096 * MIB));
  ok(await put(member, 8, (index) => `after-${index}`));
});
