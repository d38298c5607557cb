// SPDX-License-Identifier: AGPL-3.0-or-later

// The calls of a removal to Talos, etcd and Kubernetes. tests/simulation/lifecycle has its decisions.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { State } from "../../lib/cosi/state/state.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { Quirks } from "../../lab/machine_core.ts";
import { type ClusterWorld, createWorld } from "../../lab/world.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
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

Deno.test("one answer replaces a dead control plane, which leaves etcd and Kubernetes", async () => {
  await using running = await startCluster(3, 0);
  const { server, world, state, machines: [dead, ...others], cluster } = running;
  if (dead === undefined) throw new Error("There is no machine");
  await using spare = startTestMachine(server, world, {});
  await dead.powerOff();
  await untilInventoried(state, spare.uuid, {});
  await untilDisconnected(state, dead);
  const replace = `machine replace ${dead.uuid} --with ${spare.uuid}`;
  const accepted = await answer(server.apiPort, replace, "y");
  match(
    accepted,
    /private keys of the cluster's CAs[^]*and release it\? \[y\/N\][^]*has left cluster/,
  );
  strictEqual(accepted.split("[y/N]").length, 2);
  await spare.until(
    ({ stage, isReady }) => stage === "running" && isReady,
    AbortSignal.timeout(DEADLINE_MS),
  );
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  const staying = idsOf([...others, spare]);
  deepStrictEqual(cluster.etcd.members().map(({ machineId }) => machineId).sort(), staying);
  deepStrictEqual(nodesOf(cluster), staying);
});

fullTest("a machine leaves though it loses its events and keeps its key", async () => {
  await using running = await startCluster(1, 1, {
    losesStatusEvents: true,
    keepsWireguardKey: true,
  });
  const { state, machines: [controlPlane, worker], cluster } = running;
  if (controlPlane === undefined || worker === undefined) throw new Error("There is no machine");
  await removeNode(state, worker);
  await untilGone(state, worker);
  strictEqual(worker.view().stage, "maintenance");
  deepStrictEqual(nodesOf(cluster), idsOf([controlPlane]));
});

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
