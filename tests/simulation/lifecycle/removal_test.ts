// SPDX-License-Identifier: AGPL-3.0-or-later

/** Removes machines that are dead, ignore a reset or are needed, and cancels removals. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { tearDownWithConsent } from "../../../server/changes/wipe_consent.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 1 };

/** Lets a node be drained, and never be wiped. */
const LAST_REPLICA = JSON.stringify([
  { name: "data", apiVersion: "v1", resource: "nodes", condition: "true", wipeCondition: "false" },
]);

function forbidWipes({ site }: Fixture): Promise<void> {
  return site.user.edit(Cluster, CLUSTER, {}, { [SETTINGS.healthChecks.key]: LAST_REPLICA });
}

/** Removes a machine without a plan, as omnictl does. */
async function removeNode(fixture: Fixture, { id }: Machine): Promise<void> {
  fixture.losses.erasable.add(id);
  await fixture.ctl("cluster set one --deletion-protection off");
  await tearDownWithConsent(fixture.world.state, refOf(MachineSetNode, id), "plan");
}

function untilGone({ site }: Fixture, { id }: Machine): Promise<void> {
  return site.until(
    `${id} has left its cluster`,
    () => site.list(ClusterMachine).every(({ metadata }) => metadata.id !== id),
  );
}

function untilItWaits({ site }: Fixture, machine: Machine, why: RegExp): Promise<void> {
  return site.until(
    `${machine.id} waits: ${why}`,
    () =>
      site.server?.waits.some(({ id, reason }) => id === machine.id && why.test(reason)) ?? false,
    10 * MINUTE_MS,
  );
}

function untilInService({ site, world }: Fixture): Promise<void> {
  return site.until(
    "the cluster is ready, and no Node is cordoned",
    () =>
      world.get(ClusterStatus).spec.ready && world.nodes.values().every((node) => !node.isCordoned),
  );
}

Deno.test("a dead control plane leaves etcd at once, and Kubernetes when it is released", async () => {
  await using fixture = await startFixture({ workers: 0, spares: 0 });
  const { site, world } = fixture;
  const dead = fixture.machine("cp-1");
  match(await fixture.refused("machine release cp-1"), /it is to stay in cluster "one"/);
  fixture.kill("cp-1");
  await fixture.wait(2);
  await removeNode(fixture, dead);
  await site.until("its member is out", () => world.etcd.members.length === 2, MINUTE_MS);
  ok(world.etcd.hasQuorum);
  await untilItWaits(fixture, dead, /not connected.*machine release/);
  match(
    await fixture.ctl("cluster release one --dry-run"),
    /releasing machine cp-1.* leaves this behind:\s+its configuration, with the private keys/,
  );
  deepStrictEqual(site.list(NodeForceDestroyRequest), []);
  await fixture.ctl("cluster release one");
  await untilGone(fixture, dead);
  deepStrictEqual([...world.nodes.values()].map(({ machine }) => machine.hostname), [
    "cp-2",
    "cp-3",
  ]);
  await untilInService(fixture);
});

Deno.test("a failed reset backs off while inputs change, and advises a release only later", async () => {
  await using fixture = await startFixture(SMALL);
  const [{ site }, worker] = [fixture, fixture.machine("worker-1")];
  let [calls, isRefused] = [0, true];
  const refuse = () => Promise.reject(new CodedError("unavailable", `Refused call ${++calls}`));
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      reset: (...args) => isRefused ? refuse() : ports.talos.reset(...args),
    },
  });
  await fixture.restartServer();
  await removeNode(fixture, worker);
  for (let step = 0; calls === 0 && step < 1_000; step++) await site.step(100);
  for (let change = 0; change < 20; change++) {
    await site.user.put(ClusterMaintenance, CLUSTER, {
      spec: {},
      annotations: { change: `${change}` },
    });
    await site.step(10);
  }
  ok(calls >= 1 && calls <= 4, `${calls} calls`);
  ok(!site.server?.waits.some(({ reason }) => reason.includes("machine release")));
  await untilItWaits(fixture, worker, /Refused call.*machine release/);
  isRefused = false;
  await untilGone(fixture, worker);
});

fullTest("a machine leaves though it ignores a reset and keeps its key", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  const worker = fixture.machine("worker-1");
  worker.keepsKey = true;
  worker.reboot();
  await fixture.wait(2);
  let resets = 0;
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      reset: (...args) => ++resets === 1 ? Promise.resolve() : ports.talos.reset(...args),
    },
  });
  await fixture.restartServer();
  await removeNode(fixture, worker);
  await untilGone(fixture, worker);
  deepStrictEqual([worker.stage, resets], ["maintenance", 2 + countIgnoredResets(fixture)]);
  deepStrictEqual([...world.nodes.keys()], [fixture.machine("cp-1").id]);
});

/** The world itself drops some resets. */
function countIgnoredResets({ world }: Fixture): number {
  return world.counts.get("fault: ignored reset") ?? 0;
}

Deno.test("deleting a cluster frees the running machines, and reports the one that is off", async () => {
  await using fixture = await startFixture({ ...SMALL, workers: 2 });
  const { site, world, losses } = fixture;
  const off = fixture.machine("worker-2");
  for (const { id } of world.machines) losses.erasable.add(id);
  losses.acceptsOutage = true;
  fixture.powerOff("worker-2");
  await fixture.wait(2);
  await fixture.ctl("cluster set one --deletion-protection off");
  await world.state.teardown(refOf(Cluster, CLUSTER));
  for (const name of ["cp-1", "worker-1"]) await untilGone(fixture, fixture.machine(name));
  await untilItWaits(fixture, off, /not connected/);
  off.switchOn();
  await untilGone(fixture, off);
  strictEqual(off.stage, "maintenance");
  await site.until("the cluster is gone", () => site.list(Cluster).length === 0);
});

Deno.test("a drained machine stays if its removal is canceled, and a dead one is released", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  const worker = fixture.machine("worker-1");
  await forbidWipes(fixture);
  const template = await fixture.ctl("template export --cluster one");
  const { boots, config } = worker;
  const cancellations = [
    "machine wipe worker-1 --cancel",
    "cluster scale one --add worker-1 --no-wait",
    "template sync -f FILE",
  ];
  for (const cancel of cancellations) {
    await removeNode(fixture, worker);
    await untilItWaits(fixture, worker, /health check "data".*wipes the machine with its data/);
    ok(world.nodes.get(worker.id)?.isCordoned);
    await fixture.wait(0.25);
    match(await fixture.ctl("explain machine worker-1"), /machine wipe \S+ --cancel/);
    await fixture.ctl(cancel, template);
    await untilInService(fixture);
    deepStrictEqual([worker.boots, worker.config], [boots, config]);
  }
  fixture.kill("worker-1");
  await fixture.wait(2);
  match(
    await fixture.ctl("machine replace worker-1 --with spare-1 --release"),
    /is released[^]*has left cluster/,
  );
  site.expect("its Node is gone", !world.nodes.has(worker.id));
});

fullTest("a revert in git keeps a drained control plane", async () => {
  await using fixture = await startFixture({ workers: 0, spares: 0 });
  const { world } = fixture;
  const plane = fixture.machine("cp-3");
  await forbidWipes(fixture);
  const template = await fixture.ctl("template export --cluster one");
  const push = async (text: string): Promise<void> => {
    world.head = commitOf({ "cluster.yaml": text });
    await fixture.ctl("source sync fleet");
  };
  world.head = commitOf({ "cluster.yaml": template });
  await fixture.ctl("source create fleet https://git.example/fleet.git --allow-destructive");
  const { boots, config } = plane;
  const documents = template.split("---\n").filter((text) => !text.includes(`name: ${plane.id}`));
  await push(documents.join("---\n").replace(new RegExp(`^ *- ${plane.id}.*\n`, "m"), ""));
  await untilItWaits(fixture, plane, /health check "data"/);
  ok(world.nodes.get(plane.id)?.isCordoned);
  await push(template);
  await untilInService(fixture);
  deepStrictEqual([plane.boots, plane.config, world.etcd.members.length], [boots, config, 3]);
  const { output } = await fixture.attempt("machine wipe cp-3 --cancel");
  match(output, /git source .* next sync undoes the change/);
});
