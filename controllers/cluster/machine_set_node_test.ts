// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { fakeResource, type Harness, startHarness } from "../../cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_config_version.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineClass } from "../../resources/machine/machine_class.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { machineSetNodeController, planMachineSetNodes } from "./machine_set_node.ts";

const WORKERS = { [LABEL_CLUSTER]: "c", [LABEL_WORKER_ROLE]: "" };
const FREE = { [LABEL_READY_TO_USE]: "" };

async function addMachine(
  harness: Harness,
  id: string,
  labels = {},
  talosVersion = "v1.12.11",
): Promise<void> {
  const spec = { connected: true, maintenance: true, talosVersion };
  await harness.create(MachineStatus, id, spec, { labels: { ...FREE, ...labels } });
}

function allocation(machineCount: number) {
  return { machineAllocation: { name: "class", machineCount } };
}

async function idsOf(harness: Harness): Promise<string[]> {
  const nodes = await harness.list(MachineSetNode);
  return nodes.filter(({ metadata }) => metadata.phase === "running")
    .map(({ metadata }) => metadata.id);
}

Deno.test("machineSetNodeController() takes free machines of the class, each for one set", async () => {
  await using harness = startHarness(machineSetNodeController());
  await addMachine(harness, "m1", { rack: "4" });
  await addMachine(harness, "m2", { rack: "5" });
  await addMachine(harness, "m3", { rack: "9" });
  await harness.create(MachineStatus, "m4", { maintenance: true }, { labels: { rack: "4" } });
  // It would install what it runs.
  await addMachine(harness, "m0", { rack: "4" }, "v1.11.5");
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(MachineClass, "class", { matchLabels: ["rack=4", "rack=5"] });
  await harness.create(MachineSet, "c-one", allocation(1), { labels: WORKERS });
  await harness.create(MachineSet, "c-two", allocation(2), { labels: WORKERS });
  const { reason } = await harness.eventuallyWaits("cluster.MachineSetNodeController", "c-two");
  match(reason, /1 of 2 machines: no further free machine is of class "class"/);
  await harness.settled();
  deepStrictEqual(await idsOf(harness), ["m1", "m2"]);
  const node = await harness.eventually(MachineSetNode, "m1");
  deepStrictEqual(node.metadata.labels[LABEL_CLUSTER], "c");
});

Deno.test("machineSetNodeController() takes no machine that its provider is about to destroy", async () => {
  await using harness = startHarness(machineSetNodeController());
  for (const request of ["r1", "r2", "r3"]) {
    const id = `m-${request}`;
    await addMachine(harness, id, { rack: "4" });
    await harness.create(Link, id, {}, { labels: { [LABEL_MACHINE_REQUEST]: request } });
  }
  await harness.create(MachineRequest, "r1", {}, { phase: "tearingDown", finalizers: ["test"] });
  await harness.create(MachineRequest, "r3", {});
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(MachineClass, "class", { matchLabels: ["rack"] });
  await harness.create(MachineSet, "c-one", allocation(3), { labels: WORKERS });
  await harness.eventually(MachineSetNode, "m-r3");
  await harness.settled();
  deepStrictEqual(await idsOf(harness), ["m-r3"]);
});

Deno.test("machineSetNodeController() gives up what is too much, and all with the set", async () => {
  await using harness = startHarness(machineSetNodeController());
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  for (const id of ["m1", "m2", "m3"]) await addMachine(harness, id, { rack: "4" });
  await harness.create(MachineClass, "class", { matchLabels: ["rack"] });
  await harness.create(MachineSet, "c-one", allocation(3), { labels: WORKERS });
  await harness.eventually(MachineSetNode, "m3");
  await harness.update(MachineStatus, "m1", { connected: false });
  await harness.update(MachineSet, "c-one", allocation(2));
  await harness.eventuallyGone(MachineSetNode, "m1");
  await harness.settled();
  deepStrictEqual(await idsOf(harness), ["m2", "m3"]);
  await harness.teardown(MachineSet, "c-one");
  await harness.eventuallyGone(MachineSetNode, "m2");
  await harness.eventuallyGone(MachineSetNode, "m3");
});

Deno.test("planMachineSetNodes() lets control planes leave one after the other", () => {
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const set = fakeResource(MachineSet, "c-control-planes", allocation(1), { labels });
  const machineClass = fakeResource(MachineClass, "class", {});
  const node = (id: string, phase: "running" | "tearingDown" = "running") =>
    fakeResource(MachineSetNode, id, {}, { phase, labels: { [LABEL_MACHINE_SET]: "x" } });
  const keptOf = (nodes: ReturnType<typeof node>[]): readonly string[] => {
    const connected = new Set(["m1", "m2", "m3"]);
    const plan = planMachineSetNodes(set, { machineClass, nodes, connected, free: [] });
    return plan.kind === "write" ? [...plan.outputs.keys()] : [plan.kind];
  };
  deepStrictEqual(keptOf([node("m1"), node("m2"), node("m3")]), ["m1", "m2"]);
  deepStrictEqual(keptOf([node("m1"), node("m2"), node("m3", "tearingDown")]), ["m1", "m2"]);
  deepStrictEqual(keptOf([node("m1"), node("m2")]), ["m1"]);
});

Deno.test("machineSetNodeController() neither gives up nor takes machines of a locked cluster", async () => {
  await using harness = startHarness(machineSetNodeController());
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  for (const id of ["m1", "m2", "m3"]) await addMachine(harness, id, { rack: "4" });
  await harness.create(MachineClass, "class", { matchLabels: ["rack"] });
  await harness.create(MachineSet, "c-one", allocation(2), { labels: WORKERS });
  await harness.eventually(MachineSetNode, "m2");
  await harness.create(Cluster, "c", {}, { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } });
  for (const count of [1, 3]) {
    await harness.update(MachineSet, "c-one", allocation(count));
    await harness.settled();
    deepStrictEqual(await idsOf(harness), ["m1", "m2"]);
  }
});
