// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import {
  ClusterMaintenance,
  GlobalPause,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { listUnavailable, markUnavailable } from "./mutex.ts";
import { GIB } from "./testing_databases.ts";
import { createSite, type Site } from "./testing_defragmentation.ts";

const CLOSED = { windows: [{ cron: "0 0 29 2 *", duration: "1m" }] };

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
  strictEqual(site.history.calls, 0, "Kubernetes compacts an etcd that is not full");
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
    // A compaction makes no copy of the database.
    const lacksOnlySpace = site.hooks.freeBytes < GIB;
    strictEqual(site.history.calls, holdsRecovery && !lacksOnlySpace ? 0 : 3, `${reason}`);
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

for (const [type, id] of [[ClusterMaintenance, "c"], [GlobalPause, "all"]] as const) {
  Deno.test(`a later pause in a ${type.type} stops --now before the next member`, async () => {
    const site = createSite();
    site.request({ now: true });
    strictEqual(await site.pass(20), "b");
    site.world.put(type, id, { pause: {} });
    strictEqual(await site.pass(100), "b");
    deepStrictEqual(listUnavailable(site.talos), []);
    site.request({ now: true });
    strictEqual(await site.pass(100), "b c a");
  });
}

Deno.test("a full etcd is recovered, also on a single control plane", async () => {
  const site = createSite("a");
  site.fill(1.5 * GIB);
  strictEqual(await site.pass(200), "a disarm");
  strictEqual((await site.status())?.hasDisarmed, true);
});

Deno.test("an etcd that its data fills is disarmed only when all members run with a larger quota", async () => {
  const site = createSite();
  site.fill(1.99 * GIB);
  strictEqual(await site.pass(300), "b c a");
  site.setQuota(4 * GIB);
  site.reboot("a");
  site.reboot("b");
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

Deno.test("a member whose file has filled during its defragmentation is defragmented again", async () => {
  const { etcd, hooks, fill, pass } = createSite();
  hooks.onDefragment = () => {
    fill(etcd.inUse);
    Object.assign(hooks, { helps: false, onDefragment: () => hooks.helps = true });
  };
  strictEqual(await pass(1_200), "b b c a disarm");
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

Deno.test("a full etcd advises the release only of a failed member that is being removed", async () => {
  for (const isRemoved of [true, false]) {
    const site = createSite();
    await site.pass(5);
    site.etcd.silent = "c";
    site.world.put(ClusterMachineStatus, "c", { ready: false, isRemoved });
    site.fill(0.3 * GIB);
    await site.pass(90);
    strictEqual((await site.status())?.run?.reason.includes("machine release c"), isRemoved);
  }
});

Deno.test("a full etcd is defragmented on the only API server that the load balancer can list", async () => {
  const cases = [["ab", "b listed"], ["abc", ""]] as const;
  for (const [planes, calls] of cases) {
    const site = createSite(planes);
    site.world.put(ClusterMachineStatus, "a", { isRemoved: true });
    site.fill(0.3 * GIB);
    strictEqual(await site.pass(90, true), calls, planes);
  }
});

Deno.test("a chosen member is not defragmented if it no longer gains from it", async () => {
  const site = createSite();
  await site.pass(5);
  strictEqual((await site.status())?.run?.machine, "b");
  for (const id of "abc") site.etcd.sizes[id] = site.etcd.inUse;
  strictEqual(await site.pass(120), "");
  strictEqual((await site.status())?.run, undefined);
});

Deno.test("nothing is compacted or disarmed for an alarm that ended while the run waited", async () => {
  const site = createSite();
  await site.pass(5);
  site.etcd.learners = "c";
  site.fill(1.9 * GIB);
  await site.pass(60);
  site.etcd.alarms.length = 0;
  site.etcd.learners = "";
  deepStrictEqual([await site.pass(120), site.history.calls], ["", 0]);
});

Deno.test("a full etcd is recovered beside a learner that does not answer", async () => {
  const site = createSite();
  site.etcd.learners = site.etcd.silent = "c";
  strictEqual(await site.pass(120), "", "without an alarm, the run waits for the learner");
  site.fill(0.3 * GIB);
  await site.pass(300);
  deepStrictEqual(site.etcd.alarms, []);
});
