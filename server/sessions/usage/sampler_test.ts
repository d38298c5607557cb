// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { openMachineStore } from "../../../link/logs/machine_store.ts";
import { ReportSchema } from "../../../proto/gen/batuta/usage_pb.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import type { UsageClient } from "../../../talos/usage.ts";
import { createUsageArchive, type UsageArchive } from "./archive.ts";
import { CLUSTER_RETENTION_MS, History, RETENTION_MS } from "./history.ts";
import { BACKGROUND_CALLS, LIVE_CALLS, type Member, UsageSampler } from "./sampler.ts";

const MINUTE_MS = 60_000;
const NO_USAGE: ReadonlyMap<string, number> = new Map();
const NO_ARCHIVE: UsageArchive = { load: () => [], save: () => {}, removeExcept: () => {} };

/** The replies of a machine with 4 processors, of which one is busy, after `seconds` of uptime. */
function repliesAfter(seconds: number, bootTime: bigint, available: bigint) {
  const grown = (perSecond: number) => BigInt(Math.round(seconds * perSecond));
  const statuses = ["SANDBOX_READY", "CONTAINER_RUNNING", "CONTAINER_RUNNING", "SANDBOX_READY"];
  const mount = { filesystem: "/dev/sda6", size: 100n, available };
  return {
    systemStat: {
      bootTime,
      cpuTotal: { user: seconds, guest: seconds, idle: 2 * seconds, iowait: seconds },
      cpu: [{ idle: 1 }, { idle: 1 }, {}, { idle: 1 }, { idle: 1 }],
    },
    memory: { meminfo: { memtotal: 8n, memfree: 1n, memavailable: 6n } },
    containers: { containers: statuses.map((status) => ({ status })) },
    networkDeviceStats: {
      devices: ["bond0", "eth0", "lxc1"].map((name) => ({ name, rxBytes: grown(1000) })),
    },
    diskStats: { devices: ["sda", "sda6"].map((name) => ({ name, writeSectors: grown(1000) })) },
    mounts: {
      stats: [
        { ...mount, mountedOn: "/var" },
        { ...mount, mountedOn: "/opt" },
        { ...mount, filesystem: "tmpfs", mountedOn: "/run" },
      ],
    },
    etcdStatus: { memberStatus: { leader: 2n, dbSize: 2048n, dbSizeInUse: 1024n } },
  };
}

/** Clusters `cN` of `size` machines `mN`, of which the first three are control planes. */
function fleetOf(machines: number, size = machines, archive = NO_ARCHIVE, clock = virtualClock()) {
  const stop = new AbortController();
  const members = new Map(Array.from({ length: machines }, (_, at): [string, Member] => {
    const cluster = `c${Math.floor(at / size)}`;
    return [`m${at}`, {
      id: `m${at}`,
      cluster,
      membership: cluster,
      isControlPlane: at % size < 3,
    }];
  }));
  const byCluster = Map.groupBy(members.values(), ({ cluster }) => cluster);
  const world = {
    calls: 0,
    bootMs: clock.nowMs() - 1000,
    life: "first",
    percents: NO_USAGE,
    freeBytes: 40n,
  };
  const [offline, failing] = [new Set<string>(), new Set<string>()];
  const clientOf = (id: string) =>
    new Proxy({}, {
      get: (_, method: keyof UsageClient) => () => {
        world.calls++;
        if (failing.has(id) || failing.has(`${id} ${method}`)) {
          return Promise.reject(new CodedError("deadlineExceeded", "late"));
        }
        const { bootMs } = world;
        const reply = repliesAfter(
          (clock.nowMs() - bootMs) / 1000,
          BigInt(Math.floor(bootMs / 1000)),
          world.freeBytes,
        );
        const init = { messages: [reply[method]] };
        return Promise.resolve(create(MachineService.method[method].output, init as object));
      },
    }) as UsageClient;
  const sampler = new UsageSampler(
    {
      clusters: () => [...byCluster.keys()],
      countMembers: () => members.size,
      lifeOf: (cluster) => byCluster.has(cluster) ? world.life : undefined,
      membersOf: (cluster) => byCluster.get(cluster) ?? [],
      findMember: (id) => members.get(id),
      recordVarUsage: (percents) => Promise.resolve(void (world.percents = percents)),
      etcdMemberOf: (id) => BigInt(id.slice(1)) + 1n,
      sourceOf: ({ id }) =>
        offline.has(id)
          ? "offline"
          : { client: clientOf(id), links: ["eth0"], disks: ["/dev/sda"], maxPods: 110 },
    },
    archive,
    clock,
    stop.signal,
  );
  const running = sampler.run();
  return {
    ...{ clock, world, members, offline, failing, sampler },
    signal: stop.signal,
    cluster: () => create(ReportSchema, sampler.clusterReport("c0")),
    machine: (id = "m0") => create(ReportSchema, sampler.machineReport(id)),
    async look(what: "cluster" | "machine") {
      await clock.pass(10_000);
      const refreshed = what === "cluster"
        ? sampler.refreshCluster("c0", stop.signal)
        : sampler.refreshMachine("m0", stop.signal);
      await clock.until(refreshed);
    },
    async [Symbol.asyncDispose]() {
      stop.abort();
      await running;
    },
  };
}

Deno.test("a machine's counters become rates, and no byte is counted twice", async () => {
  await using fleet = fleetOf(1);
  await fleet.look("machine");
  strictEqual(fleet.machine().history[0]?.cpu, undefined);
  await fleet.look("machine");
  const { history, filesystems, interfaces } = fleet.machine();
  const { $typeName: _, timeMs: __, ...values } = history[1] ?? { timeMs: 0, $typeName: "" };
  deepStrictEqual(values, {
    ...{ cpu: 1, cpuCapacity: 4, memory: 2048, memoryCapacity: 8192, pods: 2, podsCapacity: 110 },
    ...{ received: 1000, sent: 0, read: 0, written: 512_000 },
  });
  deepStrictEqual(filesystems.map(({ mountedOn, used }) => [mountedOn, used]), [["/var", 60]]);
  deepStrictEqual(interfaces.map(({ name }) => name), ["eth0", "bond0"]);
});

Deno.test("a reboot and a machine that does not answer leave gaps, not wrong values", async () => {
  await using fleet = fleetOf(1);
  await fleet.look("machine");
  fleet.world.bootMs = fleet.clock.nowMs() + 9_500;
  await fleet.look("machine");
  fleet.failing.add("m0");
  await fleet.look("machine");
  await fleet.look("machine");
  match(fleet.machine().error, /did not answer within 5 s/);
  fleet.failing.clear();
  fleet.failing.add("m0 containers");
  await fleet.look("machine");
  const { history, error } = fleet.machine();
  strictEqual(error, "");
  deepStrictEqual(history.map(({ memory }) => memory), [2048, 2048, undefined, 2048]);
  deepStrictEqual(history.map(({ pods }) => pods), [2, 2, undefined, undefined]);
  ok(history.every(({ cpu, received }) => cpu === undefined && received === undefined));
});

Deno.test("a cluster's usage is the sum of the machines that answer", async () => {
  await using fleet = fleetOf(4);
  fleet.failing.add("m0 etcdStatus");
  await fleet.look("cluster");
  strictEqual(fleet.cluster().etcd, undefined);
  fleet.offline.add("m3");
  await fleet.look("cluster");
  const { history, machines, etcd } = fleet.cluster();
  deepStrictEqual(history.map(({ cpu, cpuCapacity, pods }) => [cpu, cpuCapacity, pods]), [
    [undefined, undefined, 8],
    [3, 12, 6],
  ]);
  deepStrictEqual(Object.keys(machines), ["m0", "m1", "m2"]);
  deepStrictEqual([etcd?.leader, etcd?.size], ["m1", 2048]);
});

Deno.test("no history passes to a machine's next cluster, or to a cluster of the same name", async () => {
  await using fleet = fleetOf(1);
  await fleet.look("cluster");
  deepStrictEqual([fleet.cluster().history.length, fleet.machine().history.length], [1, 1]);
  fleet.world.life = "second";
  fleet.members.set("m0", { id: "m0", cluster: "c9", membership: "c9", isControlPlane: true });
  deepStrictEqual([fleet.machine().history, fleet.cluster().history], [[], []]);
});

Deno.test("a cluster's history outlasts a crash, with a gap, but not its cluster", async () => {
  const clock = virtualClock();
  const limits = { retentionMs: 1, bytesPerMachine: 1, bytesInTotal: 1 };
  const store = openMachineStore({ path: ":memory:", clock, onRemoved: () => {}, ...limits });
  const warnings: string[] = [];
  const archive = createUsageArchive(store.usage, { warn: (text) => void warnings.push(text) });
  {
    await using crashed = fleetOf(1, 1, archive, clock);
    await crashed.clock.pass(20 * MINUTE_MS);
  }
  await clock.pass(60 * MINUTE_MS);
  await using fleet = fleetOf(1, 1, archive, clock);
  await fleet.look("cluster");
  const memory = fleet.cluster().history.map(({ memory }) => memory);
  deepStrictEqual(memory, [...Array(15).fill(2048), undefined, 2048]);
  fleet.world.life = "second";
  deepStrictEqual(fleet.cluster().history, []);
  await clock.pass(16 * MINUTE_MS);
  deepStrictEqual([store.usage.read("c0 first"), warnings], [undefined, []]);
  store.close();
  await clock.pass(31 * MINUTE_MS);
  strictEqual(warnings.length, 1);
});

Deno.test("a week of a cluster's history has a bounded number of points", () => {
  const history = new History(CLUSTER_RETENTION_MS);
  const endMs = CLUSTER_RETENTION_MS + RETENTION_MS;
  for (let timeMs = 0; timeMs <= endMs; timeMs += MINUTE_MS) history.add({ timeMs, cpu: 2 });
  const points = history.list(endMs);
  deepStrictEqual(points[0], { timeMs: RETENTION_MS + 59 * MINUTE_MS, cpu: 2 });
  strictEqual(points.length, (7 * 24 - 6) + 361);
  deepStrictEqual(new History(CLUSTER_RETENTION_MS, points).list(endMs), points);
});

Deno.test("50 machines are sampled in full, about every minute", async () => {
  await using fleet = fleetOf(50, 10);
  await fleet.clock.pass(6.5 * MINUTE_MS);
  const { history } = fleet.machine("m7");
  deepStrictEqual(history.map(({ received }) => received && Math.round(received)), [
    undefined,
    1000,
    1000,
    1000,
    1000,
  ]);
});

Deno.test("10,000 machines and 100 open pages stay within the budgets of calls", async () => {
  await using fleet = fleetOf(10_000, 7);
  const { clock, world, sampler } = fleet;
  await clock.pass(MINUTE_MS);
  await clock.pass(MINUTE_MS);
  ok(
    world.calls <= 61 * BACKGROUND_CALLS && world.calls >= 55 * BACKGROUND_CALLS,
    `${world.calls}`,
  );
  world.calls = 0;
  const closed = new AbortController();
  const pages = Array.from({ length: 100 }, async (_, at) => {
    while (!closed.signal.aborted) {
      await sampler.refreshCluster(`c${500 + at}`, closed.signal);
      await clock.sleep(1000, closed.signal);
    }
  });
  await clock.pass(MINUTE_MS);
  ok(world.calls <= 63 * (BACKGROUND_CALLS + LIVE_CALLS), `${world.calls}`);
  ok(fleet.machine("m4193").history.length > 0, "the last page gets its turn");
  closed.abort();
  await Promise.all(pages);
  const closedMs = clock.nowMs();
  await fleet.look("machine");
  ok(clock.nowMs() - closedMs < 11_000, "closed pages delay nobody");
});

Deno.test("pages that show the same cluster share its samples", async () => {
  await using fleet = fleetOf(3);
  await fleet.look("cluster");
  await fleet.look("cluster");
  const { calls } = fleet.world;
  await fleet.clock.pass(1000);
  await fleet.sampler.refreshCluster("c0", fleet.signal);
  deepStrictEqual([fleet.world.calls, fleet.cluster().history.length], [calls, 2]);
});

Deno.test("a history averages old points, forgets expired points, and stays sorted", () => {
  const history = new History();
  const endMs = 2 * RETENTION_MS;
  for (let timeMs = 0; timeMs <= endMs; timeMs += 5_000) {
    history.add({ timeMs, cpu: timeMs % 10_000 === 0 ? 1 : 3 });
  }
  const points = history.list(endMs);
  strictEqual(points.length, 345 + 181);
  deepStrictEqual(points[0], { timeMs: RETENTION_MS + 55_000, cpu: 2 });
  history.add({ timeMs: RETENTION_MS + MINUTE_MS });
  strictEqual(history.list(RETENTION_MS + MINUTE_MS).length, 2);
  deepStrictEqual(history.list(2 * endMs), []);
});

Deno.test("a machine whose usage is still unknown does not lower its cluster's share", async () => {
  await using fleet = fleetOf(2);
  fleet.offline.add("m1");
  await fleet.look("cluster");
  fleet.offline.clear();
  fleet.failing.add("m1 containers");
  await fleet.look("cluster");
  const { cpu, cpuCapacity, pods, podsCapacity, memoryCapacity } = fleet.cluster().history[1] ?? {};
  deepStrictEqual([cpu, cpuCapacity, pods, podsCapacity, memoryCapacity], [1, 4, 2, 110, 16_384]);
});

Deno.test("the background samples report how full /var is", async () => {
  await using fleet = fleetOf(2);
  fleet.offline.add("m1");
  await fleet.clock.pass(5 * MINUTE_MS);
  deepStrictEqual([...fleet.world.percents], [["m0", 60]]);
});

Deno.test("a /var that was nearly full is read again within two minutes", async () => {
  await using fleet = fleetOf(1);
  fleet.world.freeBytes = 0n;
  await fleet.clock.pass(2 * MINUTE_MS);
  deepStrictEqual([...fleet.world.percents], [["m0", 100]]);
  fleet.world.freeBytes = 40n;
  await fleet.clock.pass(2 * MINUTE_MS);
  deepStrictEqual([...fleet.world.percents], [["m0", 60]]);
});
