// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the removal of dead and unresponsive machines, and of a cluster with one machine off.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { State } from "../../lib/cosi/state/state.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { Quirks } from "../../lab/machine_core.ts";
import { type ClusterWorld, createWorld } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode, NodeForceDestroyRequest } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import {
  createResource,
  ctl,
  listResources,
  startServerProcess,
  within,
} from "../support/server_process.ts";
import { untilControllers } from "../support/controller_waits.ts";
import { fullTest } from "../support/full_tier.ts";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { answer } from "../support/answer.ts";
import { unprotect } from "../support/unprotect.ts";

/** Starts a cluster and waits until it is ready. */
async function startCluster(controlPlanes: number, workers: number, quirks: Partial<Quirks> = {}) {
  await using cleanup = new AsyncDisposableStack();
  const server = cleanup.use(await startServerProcess());
  const world = createWorld(() => Date.now());
  const machines = Array.from(
    { length: controlPlanes + workers },
    () => cleanup.use(startTestMachine(server, world, { quirks })),
  );
  for (const { uuid } of machines) await untilInventoried(server.state, uuid, quirks);
  const ids = machines.map(({ uuid }) => uuid);
  await createCluster(server.state, ids.slice(0, controlPlanes), ids.slice(controlPlanes));
  await unprotect(server.state, CLUSTER);
  await createResource(server.state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(server.state));
  const [cluster] = world.clusters().values();
  if (cluster === undefined) throw new Error("There is no cluster");
  const running = cleanup.move();
  return {
    server,
    world,
    state: server.state,
    machines,
    cluster,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

function removeNode(state: State, { uuid }: EmulatedMachine): Promise<unknown> {
  const { namespace, type } = MachineSetNode;
  return state.teardown({ namespace, type, id: uuid });
}

async function untilGone(state: State, machine: EmulatedMachine): Promise<void> {
  await untilControllers(state, DEADLINE_MS, "the machine has left its cluster", async () => {
    const left = await listResources(state, ClusterMachine);
    return left.every(({ metadata }) => metadata.id !== machine.uuid);
  });
}

async function untilItWaits(state: State, { uuid }: EmulatedMachine, why: RegExp): Promise<void> {
  await within(DEADLINE_MS, `the machine waits: ${why}`, async () => {
    const waits = await listResources(state, ControllerWait);
    return waits.some(({ spec }) => spec.itemId === uuid && why.test(spec.reason));
  });
}

async function untilDisconnected(state: State, { uuid }: EmulatedMachine): Promise<void> {
  await within(240_000, "the machine is disconnected", async () => {
    const machines = await listResources(state, Machine);
    return machines.some(({ metadata, spec }) => metadata.id === uuid && !spec.connected);
  });
}

function nodesOf({ nodes }: ClusterWorld): string[] {
  return nodes.list().map(({ spec }) => spec.machineId).sort();
}

function idsOf(machines: readonly EmulatedMachine[]): string[] {
  return machines.map(({ uuid }) => uuid).sort();
}

Deno.test("a dead control plane of three leaves etcd and Kubernetes, and is released by force", async () => {
  await using running = await startCluster(3, 1);
  const { server, state, machines, cluster } = running;
  const [dead, ...others] = machines;
  if (dead === undefined) throw new Error("There is no machine");
  const release = ({ uuid }: EmulatedMachine) => ctl(server, "machine", "release", uuid);
  match((await release(dead))[1], /it is to stay in cluster "one"/);
  await dead.powerOff();
  await untilDisconnected(state, dead);
  await removeNode(state, dead);
  // Its etcd member is removed without waiting for the machine.
  await within(DEADLINE_MS, "its member is out", () => cluster.etcd.members().length === 2);
  strictEqual(cluster.etcd.hasQuorum(), true);
  await untilItWaits(state, dead, /not connected.*machine release/);
  const [, told] = await ctl(server, "cluster", "release", CLUSTER, "--dry-run");
  match(
    told,
    new RegExp(
      `releasing machine .*${dead.uuid}\\)? leaves this behind:\\s+its configuration, with the private keys`,
    ),
  );
  deepStrictEqual(await listResources(state, NodeForceDestroyRequest), []);
  strictEqual((await ctl(server, "cluster", "release", CLUSTER))[0], 0);
  await untilGone(state, dead);
  deepStrictEqual(nodesOf(cluster), idsOf(others));
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
});

fullTest(
  "a machine leaves though it ignores a reset, loses its events and keeps its key",
  async () => {
    await using running = await startCluster(1, 1, { losesStatusEvents: true });
    const { state, machines, cluster } = running;
    const [controlPlane, worker] = machines;
    if (controlPlane === undefined || worker === undefined) throw new Error("There is no machine");
    Object.assign(worker.quirks, { ignoredResets: 1, keepsWireguardKey: true });
    worker.reboot();
    await worker.until(({ stage }) => stage !== "running");
    await worker.until(({ stage, isReady }) => stage === "running" && isReady);
    await removeNode(state, worker);
    await untilGone(state, worker);
    strictEqual(worker.view().stage, "maintenance");
    strictEqual(worker.calls.get("Reset"), 2);
    deepStrictEqual(nodesOf(cluster), idsOf([controlPlane]));
  },
);

fullTest(
  "deleting a cluster frees the running machines and reports the one that is off",
  async () => {
    await using running = await startCluster(1, 2);
    const { state, machines } = running;
    const [off, ...others] = machines.toReversed();
    if (off === undefined) throw new Error("There is no machine");
    await off.powerOff();
    await untilDisconnected(state, off);
    await state.teardown({ namespace: Cluster.namespace, type: Cluster.type, id: CLUSTER });
    for (const machine of others) await untilGone(state, machine);
    await untilItWaits(state, off, /not connected/);
    // The machine returns with its old configuration, and is then wiped.
    off.powerOn();
    await untilGone(state, off);
    strictEqual(off.view().stage, "maintenance");
    await within(
      DEADLINE_MS,
      "the cluster is gone",
      async () => (await listResources(state, Cluster)).length === 0,
    );
  },
);

fullTest(
  "the only control plane hands etcd to a successor with the same name, whose Node is kept",
  async () => {
    await using running = await startCluster(1, 0);
    const { server, world, state, machines: [old], cluster } = running;
    if (old === undefined) throw new Error("There is no machine");
    const [node] = await listResources(state, MachineSetNode);
    const [identity] = await listResources(state, ClusterMachineIdentity);
    await using next = startTestMachine(server, world);
    await next.powerOff();
    const data = "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\n" +
      `hostname: ${identity?.spec.nodename}\n`;
    const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CLUSTER_MACHINE]: next.uuid };
    await createResource(state, ConfigPatch, "400-name", { data }, labels);
    await createResource(state, MachineSetNode, next.uuid, {}, node?.metadata.labels);
    await removeNode(state, old);
    await untilItWaits(state, old, /etcd/);
    match((await ctl(server, "machine", "release", old.uuid))[1], /add --lose-etcd/);
    next.powerOn();
    await untilGone(state, old);
    deepStrictEqual(cluster.etcd.members().map(({ machineId }) => machineId), [next.uuid]);
    strictEqual(next.calls.get("Bootstrap"), undefined);
    await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
    deepStrictEqual(cluster.nodes.list().map(({ unschedulable }) => unschedulable), [false]);
  },
);

/** Lets a node be drained, and never be wiped. */
const LAST_REPLICA = JSON.stringify([
  { name: "data", apiVersion: "v1", resource: "nodes", condition: "true", wipeCondition: "false" },
]);

async function forbidWipes(state: State): Promise<void> {
  const stored = await findResource(state, Cluster, CLUSTER);
  if (stored === undefined) throw new Error("There is no cluster");
  const annotations = {
    ...stored.metadata.annotations,
    [SETTINGS.healthChecks.key]: LAST_REPLICA,
  };
  await replaceResource(state, Cluster, stored, { spec: stored.spec, annotations });
}

fullTest(
  "a drained machine stays if its removal is canceled, and a dead one is released",
  async () => {
    await using running = await startCluster(1, 1);
    const { server, world, state, machines: [, worker], cluster } = running;
    if (worker === undefined) throw new Error("There is no machine");
    const run = async (...args: string[]): Promise<string> => {
      const [code, output] = await ctl(server, ...args);
      strictEqual(code, 0, output);
      return output;
    };
    const isCordoned = () => cluster.nodes.list().some(({ unschedulable }) => unschedulable);
    await forbidWipes(state);
    await using cleanup = new AsyncDisposableStack();
    const template = await Deno.makeTempFile({ suffix: ".yaml" });
    cleanup.defer(() => Deno.remove(template));
    await Deno.writeTextFile(template, await run("template", "export", "--cluster", CLUSTER));
    const { bootId, config } = worker;
    for (
      const cancel of [
        ["machine", "wipe", worker.uuid, "--cancel"],
        ["cluster", "scale", CLUSTER, "--add", worker.uuid, "--no-wait"],
        ["template", "sync", "-f", template],
      ]
    ) {
      await removeNode(state, worker);
      await within(DEADLINE_MS, "its node is cordoned", isCordoned);
      await untilItWaits(state, worker, /health check "data".*wipes the machine with its data/);
      await within(
        DEADLINE_MS,
        "explain names the command that cancels",
        async () => /machine wipe \S+ --cancel/.test(await run("explain", "machine", worker.uuid)),
      );
      await run(...cancel);
      await within(DEADLINE_MS, "it is back", async () => !isCordoned() && await isReady(state));
      deepStrictEqual([worker.bootId, worker.config], [bootId, config]);
    }

    const spare = cleanup.use(startTestMachine(server, world, {}));
    await untilInventoried(state, spare.uuid, {});
    await worker.powerOff();
    await untilDisconnected(state, worker);
    const replace = ["machine", "replace", worker.uuid, "--with", spare.uuid, "--release"];
    match(await run(...replace), /is released[^]*has left cluster/);
    strictEqual(nodesOf(cluster).includes(worker.uuid), false);
  },
);

fullTest(
  "a revert in git keeps a drained control plane, and one answer replaces a dead one",
  async () => {
    await using running = await startCluster(3, 0);
    const { server, world, state, machines: [, , plane], cluster } = running;
    if (plane === undefined) throw new Error("There is no machine");
    await forbidWipes(state);
    const [, template] = await ctl(server, "template", "export", "--cluster", CLUSTER);
    await using repository = await createRepository();
    await using git = await serveHttps(repository);
    const sources = createClient(GitSourceService, server.channel);
    const push = async (text: string): Promise<void> => {
      await repository.commit({ "cluster.yaml": text });
      const { status } = await sources.sync({ name: "fleet" });
      deepStrictEqual([status?.code, status?.errors], ["", []]);
    };
    await repository.commit({ "cluster.yaml": template });
    await sources.add({
      name: "fleet",
      settings: { ...git.remote, hostKeys: [], intervalSeconds: 3600, allowDestructive: true },
      credentials: { password: GIT_PASSWORD },
    });
    const { bootId, config } = plane;
    const isCordoned = () => cluster.nodes.list().some(({ unschedulable }) => unschedulable);
    const documents = template.split("---\n").filter((text) =>
      !text.includes(`name: ${plane.uuid}`)
    );
    await push(documents.join("---\n").replace(new RegExp(`^ *- ${plane.uuid}.*\n`, "m"), ""));
    await within(DEADLINE_MS, "its node is cordoned", isCordoned);
    await untilItWaits(state, plane, /health check "data"/);
    await push(template);
    await within(DEADLINE_MS, "it is back", async () => !isCordoned() && await isReady(state));
    deepStrictEqual([plane.bootId, plane.config, cluster.etcd.members().length], [
      bootId,
      config,
      3,
    ]);

    const [, warning] = await ctl(server, "machine", "wipe", plane.uuid, "--cancel");
    match(warning, /git source .* next sync undoes the change/);
    await sources.remove({ name: "fleet" });
    await using spare = startTestMachine(server, world, {});
    await plane.powerOff();
    await untilInventoried(state, spare.uuid, {});
    await untilDisconnected(state, plane);
    const replace = `machine replace ${plane.uuid} --with ${spare.uuid}`;
    const accepted = await answer(server.apiPort, replace, "y");
    match(
      accepted,
      /private keys of the cluster's CAs[^]*and release it\? \[y\/N\][^]*has left cluster/,
    );
    strictEqual(accepted.split("[y/N]").length, 2);
    const members = () => cluster.etcd.members().map(({ machineId }) => machineId);
    await within(DEADLINE_MS, "the successor is in etcd", () => members().includes(spare.uuid));
    strictEqual(members().includes(plane.uuid), false);
  },
);
