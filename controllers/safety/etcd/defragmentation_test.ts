// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
} from "../../../resources/cluster/etcd_database.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { reconcile } from "../disruption/testing_world.ts";
import { etcdDefragmentationController } from "./defragmentation.ts";
import { listUnavailable, markUnavailable } from "./mutex.ts";
import { createDatabases, GIB } from "./testing_databases.ts";

const CLOSED = { windows: [{ cron: "0 0 29 2 *", duration: "1m" }] };

/** A cluster whose files of 1 GiB are 70% free. The member on `a` leads. */
function createSite(planes = "abc") {
  const site = createDatabases(planes);
  const { world, etcd } = site;
  world.put(RiskPolicy, "policy", { automaticDefragmentation: true });
  const calls: string[] = [];
  const hooks = { freeBytes: 10 * GIB, helps: true, onDefragment() {}, onDisarm() {} };
  const status = async () => (await world.reader.find(EtcdDefragmentationStatus, "c"))?.spec;
  const talos = {
    ...site.talos,
    etcdFreeBytes: () =>
      hooks.freeBytes < 0
        ? Promise.reject(new Error("no mounts"))
        : Promise.resolve(hooks.freeBytes),
    etcdDefragment: async ({ machineId }: { machineId: string }) => {
      const { endpoints = [] } = (await world.reader.find(LoadBalancerConfig, "c"))?.spec ?? {};
      calls.push(endpoints.includes(`[${machineId}]:6443`) ? `${machineId} listed` : machineId);
      strictEqual((await status())?.run?.machine, machineId, "the intent is stored first");
      ok(listUnavailable(talos).includes(machineId));
      hooks.onDefragment();
      if (hooks.helps) etcd.sizes[machineId] = etcd.inUse;
    },
    etcdDisarm: () => {
      calls.push("disarm");
      hooks.onDisarm();
      return Promise.resolve(etcd.alarms.splice(0));
    },
  };
  const start = () => etcdDefragmentationController({ talos, clock: world.ports.clock });
  let controller = start();
  /** Reconciles every five seconds. The load balancer follows the status, unless it `lags`. */
  const pass = async (seconds: number, lags = false): Promise<string> => {
    for (let left = seconds; left > 0; left -= 5, world.nowMs += 5_000) {
      await site.poll();
      await reconcile(world, controller, EtcdDefragmentationStatus, "c");
      const out = lags ? "" : (await status())?.run?.machine;
      const endpoints = [...planes].filter((id) => id !== out).map((id) => `[${id}]:6443`);
      world.put(LoadBalancerConfig, "c", { endpoints });
    }
    return calls.join(" ");
  };
  const request = (spec = {}) =>
    world.put(EtcdDefragmentation, "c", { request: crypto.randomUUID(), ...spec });
  const fill = (inUse: number): void => {
    for (const id of planes) etcd.sizes[id] = 2 * GIB;
    etcd.inUse = inUse;
    etcd.alarms.push({ memberId: 1n, type: "NOSPACE" });
  };
  const restart = () => controller = start();
  return { ...site, talos, hooks, status, pass, request, fill, restart };
}

type Site = ReturnType<typeof createSite>;

Deno.test("the members are defragmented in turn, out of the load balancer, the leader last", async () => {
  const site = createSite();
  strictEqual(await site.pass(60, true), "", "no call while the API server is listed");
  strictEqual(await site.pass(4_000), "b c a");
  const { run, error, results = [] } = await site.status() ?? {};
  deepStrictEqual([run, error, listUnavailable(site.talos)], [undefined, "", []]);
  deepStrictEqual(results.map((each) => [each.beforeBytes, each.afterBytes]).at(-1), [
    GIB,
    0.3 * GIB,
  ]);
});

Deno.test("the leader is last also if it has finished a compaction first", async () => {
  const site = createSite();
  site.etcd.onStatus = (machine) => site.etcd.inUse = machine === "a" ? 0.3 * GIB : 0.9 * GIB;
  await site.pass(5);
  strictEqual((await site.status())?.run?.machine, "b");
});

Deno.test("nothing is automatic that gains little, is turned off, or stalls the only API server", async () => {
  const cases: readonly [string, (site: Site) => unknown][] = [
    ["abc", ({ etcd }) => etcd.inUse = 0.6 * GIB],
    ["abc", ({ world }) => world.put(RiskPolicy, "policy", { automaticDefragmentation: false })],
    ["abc", ({ world }) => world.put(Cluster, "c", {}, { [SETTINGS.defragment.key]: "off" })],
    ["a", () => {}],
    ["ab", () => {}],
  ];
  for (const [planes, prepare] of cases) {
    const site = createSite(planes);
    prepare(site);
    strictEqual(await site.pass(60), "", `${prepare}`);
    strictEqual(await site.status(), undefined);
    site.request();
    strictEqual((await site.pass(150)).replaceAll(/ |listed/g, ""), `${planes.slice(1)}a`);
  }
});

/** Each guard, the reason that it gives, and whether it also holds the recovery of a full etcd. */
const GUARDS: readonly [(site: Site) => unknown, RegExp, boolean][] = [
  [({ world }) => world.put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" }), /locked/, true],
  [({ world }) => world.put(ClusterMaintenance, "c", { pause: {} }), /paused/, true],
  [({ world }) => world.put(ClusterMaintenance, "c", CLOSED), /window/, false],
  [
    ({ world }) => world.put(MachineSetSlots, "s", { slots: [{ machine: "c" }] }),
    /c is being/,
    false,
  ],
  [
    ({ world }) => world.put(RolloutWatch, "c", { machines: [{ slot: { machine: "c" } }] }),
    /watched/,
    false,
  ],
  [({ world }) => world.put(ClusterMachineStatus, "c", { ready: false }), /not ready/, false],
  [
    ({ world }) =>
      world.put(ClusterMachineStatus, "c", {}, { [ANNOTATION_ETCD_HEALTH]: "etcd is not healthy" }),
    /c: etcd is not healthy/,
    true,
  ],
  [({ etcd }) => etcd.silent = "c", /"c" does not answer/, true],
  [({ etcd }) => etcd.learners = "c", /on c is still a learner/, true],
  [({ etcd }) => etcd.unlisted = "c", /on c does not list its alarms/, true],
  [({ talos }) => markUnavailable(talos, { machine: "c", isPending: () => true }), /reboot/, true],
  [({ hooks }) => hooks.freeBytes = 0.5 * GIB, /needs 614.4 MiB .* has 512 MiB/, true],
  [({ hooks }) => hooks.freeBytes = -1, /unknown amount/, true],
];

Deno.test("each guard stops a run that has begun, and returns the API server", async () => {
  for (const [hold, reason, holdsRecovery] of GUARDS) {
    const site = createSite();
    await site.pass(5);
    strictEqual((await site.status())?.run?.machine, "b");
    hold(site);
    strictEqual(await site.pass(60), "", `${reason}`);
    const { machine, reason: found = "" } = (await site.status())?.run ?? {};
    strictEqual(machine, "");
    match(found, reason);
    site.fill(0.3 * GIB);
    strictEqual(await site.pass(90), holdsRecovery ? "" : "b c a disarm", `${reason}`);
  }
});

Deno.test("--now ignores a pause and a window, and a cancellation ends a run", async () => {
  const site = createSite();
  site.world.put(ClusterMaintenance, "c", { pause: {}, ...CLOSED });
  site.request({ now: true });
  strictEqual(await site.pass(20), "b");
  site.request({ cancel: true });
  strictEqual(await site.pass(100), "b");
  deepStrictEqual([(await site.status())?.run, listUnavailable(site.talos)], [undefined, []]);
});

Deno.test("a full etcd is recovered, also on a single control plane", async () => {
  const site = createSite("a");
  site.fill(1.5 * GIB);
  strictEqual(await site.pass(200), "a disarm");
  strictEqual((await site.status())?.hasDisarmed, true);
});

Deno.test("an etcd that its data fills is disarmed only when all members run with a larger quota", async () => {
  const site = createSite();
  site.fill(1.99 * GIB);
  strictEqual(await site.pass(100), "");
  site.setQuota(4 * GIB);
  site.reboot("a");
  site.reboot("b");
  site.request();
  strictEqual(await site.pass(200), "b c a");
  match((await site.status())?.error ?? "", /only a larger quota/);
  site.reboot("c");
  strictEqual(await site.pass(100), "b c a disarm");
});

Deno.test("CORRUPT is never disarmed, even if it is raised between the plan and the call", async () => {
  for (let late = 0; late < 3; late++) {
    const site = createSite("a");
    site.fill(0.3 * GIB);
    site.request();
    while (await site.pass(5) === "");
    // The next reconcile reads the status for the poll, for the plan and for the call.
    let reads = 0;
    site.etcd.onStatus = () => {
      if (reads++ === late) site.etcd.alarms.push({ memberId: 1n, type: "CORRUPT" });
    };
    strictEqual(await site.pass(300), "a");
    match((await site.status())?.error ?? "", /alarm CORRUPT on a/);
  }
  const site = createSite("a");
  site.fill(0.3 * GIB);
  site.hooks.onDisarm = () => void site.etcd.alarms.push({ memberId: 1n, type: "CORRUPT" });
  await site.pass(60);
  match((await site.status())?.error ?? "", /raised the alarm CORRUPT .* during the call/);
});

Deno.test("no member is blocked once CORRUPT is raised, even after the plan", async () => {
  const site = createSite("a");
  site.request();
  while (!(await site.status())?.run?.reason.startsWith("defragmenting")) await site.pass(5);
  // The third read is that for the call.
  let reads = 0;
  site.etcd.onStatus = () => {
    if (++reads === 3) site.etcd.alarms.push({ memberId: 1n, type: "CORRUPT" });
  };
  strictEqual(await site.pass(60), "");
});

Deno.test("a defragmentation that frees nothing is not repeated", async () => {
  const site = createSite();
  site.hooks.helps = false;
  site.fill(0.3 * GIB);
  strictEqual(await site.pass(4_000), "b c a");
});

Deno.test("a failed call ends the run, and the next one waits for an hour", async () => {
  const site = createSite();
  site.hooks.onDefragment = () => {
    throw new CodedError("deadlineExceeded", "No answer");
  };
  strictEqual(await site.pass(3_500), "b");
  const { run, error = "" } = await site.status() ?? {};
  strictEqual(run, undefined);
  match(error, /cannot defragment b: No answer/);
  strictEqual(await site.pass(200), "b b");
});

Deno.test("after a crash, the stored member is called first, even if it now leads", async () => {
  const site = createSite();
  await site.pass(10);
  site.restart();
  site.etcd.leader = 2n;
  strictEqual(await site.pass(150), "b a c");
});
