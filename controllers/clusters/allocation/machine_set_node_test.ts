// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  ANNOTATION_SCALED_DOWN,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { machineSetNodeController } from "./machine_set_node.ts";
import { createNodePort } from "./node_port.ts";
import {
  createRunningMachine,
  HEALTHY_KUBERNETES,
  HEALTHY_TALOS,
} from "../../safety/health/testing.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

const NAME = "cluster.MachineSetNodeController";
const WORKERS = { [LABEL_CLUSTER]: "c", [LABEL_WORKER_ROLE]: "" };
const PLANES = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
const IN_SET = { ...WORKERS, [LABEL_MACHINE_SET]: "w" };
const ALL = { machineAllocation: { name: "class", allocationType: 1 } };

function sized(machineCount: number) {
  return { machineAllocation: { name: "class", machineCount } };
}

/** A state with free machines of the class; the controller does not run yet. */
async function prepare(machines: readonly string[], matchLabels = ["rack"]): Promise<Harness> {
  const harness = startHarness({ destroys: [MachineSetNode] });
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(MachineClass, "class", { matchLabels });
  for (const id of machines) await addMachine(harness, id);
  return harness;
}

async function run(harness: Harness, settleMs = 0): Promise<void> {
  const nodes = createNodePort(await harness.state());
  const health = { talos: { ...HEALTHY_TALOS, ...fakeEtcd("") }, kubernetes: HEALTHY_KUBERNETES };
  await harness.restart(
    machineSetNodeController({ ...health, nodes, clock: systemClock, settleMs }),
  );
  await harness.settled();
}

async function addMachine(harness: Harness, id: string, labels = {}, spec = {}): Promise<void> {
  await harness.create(MachineStatus, id, {
    connected: true,
    maintenance: true,
    talosVersion: "v1.12.11",
    ...spec,
  }, { labels: { [LABEL_READY_TO_USE]: "", rack: "4", ...labels } });
}

async function bringUp(harness: Harness, id: string, ready = true): Promise<void> {
  await harness.create(ClusterMachine, id, {}, { labels: IN_SET });
  await harness.create(ClusterMachineStatus, id, { ready }, {
    labels: { ...IN_SET, [LABEL_CONNECTED]: "" },
  });
}

async function idsOf(harness: Harness, set = "w"): Promise<string[]> {
  await harness.settled();
  return (await harness.list(MachineSetNode)).map(({ metadata }) => metadata)
    .filter(({ phase, labels }) => phase === "running" && labels[LABEL_MACHINE_SET] === set).map((
      { id },
    ) => id);
}

Deno.test("a class selects with every operator and unit", async () => {
  const cases: readonly (readonly [string[], string])[] = [
    [["rack=1"], "a"],
    [["rack == 2"], "b"],
    [["rack != 1"], "bc"],
    [["rack in (1, 3)"], "ac"],
    [["rack notin (1,3)"], "b"],
    [["gpu"], "c"],
    [["!gpu"], "ab"],
    [["mem > 16GiB"], "c"],
    [["mem >= 16gi"], "bc"],
    [["mem < 17GB"], "a"],
    [["mem <= 16384Mi, rack > 1"], "b"],
    [["mem >= 1Ti", "rack=1"], "ac"],
  ];
  for (const [selectors, expected] of cases) {
    await using harness = await prepare([], selectors);
    await addMachine(harness, "a", { rack: "1", mem: "8GiB" });
    await addMachine(harness, "b", { rack: "2", mem: "16GiB" });
    await addMachine(harness, "c", { rack: "3", mem: "1024GiB", gpu: "" });
    await harness.create(MachineSet, "w", ALL, { labels: WORKERS });
    await run(harness);
    strictEqual((await idsOf(harness)).join(""), expected, selectors.join(" or "));
  }
});

Deno.test("control planes get machines first, then fixed-size sets, then unlimited sets", async () => {
  for (const [machines, expected] of [["123456", [1, 2, 3]], ["1234", [0, 1, 3]]] as const) {
    await using harness = await prepare([...machines]);
    await harness.create(MachineSet, "a", ALL, { labels: WORKERS });
    await harness.create(MachineSet, "b", sized(2), { labels: WORKERS });
    await harness.create(MachineSet, "z", sized(3), { labels: PLANES });
    await run(harness);
    const sets = await Promise.all(["a", "b", "z"].map((set) => idsOf(harness, set)));
    deepStrictEqual(sets.map(({ length }) => length), expected);
  }
});

Deno.test("a new set delays allocation, so that a template can name its machines", async () => {
  await using harness = await prepare(["m1"]);
  await harness.create(MachineSet, "w", ALL, { labels: WORKERS });
  await run(harness, 600_000);
  deepStrictEqual(await idsOf(harness), []);
  strictEqual((await harness.find(MachineSetAllocation, "w"))?.spec.missing, 1);
});

Deno.test("a set that lacks machines reports why those of its class are unavailable", async () => {
  await using harness = await prepare(["m1", "m5"]);
  for (const id of ["m2", "m3"]) await addMachine(harness, id, {}, { talosVersion: "v1.13.2" });
  await addMachine(harness, "m4", {}, { connected: false });
  await harness.create(Link, "m5", {}, { labels: { [LABEL_MACHINE_REQUEST]: "gone" } });
  await harness.create(MachineSet, "w", sized(3), { labels: WORKERS });
  await run(harness);
  strictEqual(
    (await harness.eventuallyWaits(NAME, "w")).reason,
    '1 of 3 machines: 5 machines fit class "class": 1 in this set, 2 with Talos 1.13 that cannot ' +
      "install 1.12, 1 not connected, 1 being deprovisioned",
  );
  await harness.update(MachineClass, "class", { matchLabels: ["rack, rakc=4"] });
  await harness.eventuallyWaits(
    NAME,
    "w",
    ({ reason }) => match(reason, /none has the label "rakc"/),
  );
  deepStrictEqual(await idsOf(harness), ["m1"]);
});

Deno.test("machines provisioned for a set are allocated only to that set", async () => {
  await using harness = await prepare(["m1"]);
  await addMachine(harness, "m2", { [LABEL_MACHINE_REQUEST_SET]: "w" });
  await harness.create(MachineClass, "made", { autoProvision: { providerId: "p" } });
  await harness.create(MachineSet, "a", sized(2), { labels: PLANES });
  await harness.create(MachineSet, "w", { machineAllocation: { name: "made", machineCount: 2 } }, {
    labels: WORKERS,
  });
  await run(harness);
  deepStrictEqual([await idsOf(harness, "a"), await idsOf(harness)], [["m1"], ["m2"]]);
});

Deno.test("scale-down order: annotated, broken, mismatched, newest; never locked machines", async () => {
  await using harness = await prepare([..."1234567"]);
  const annotations = { [ANNOTATION_LEAVE_FIRST]: " 4, " };
  await harness.create(MachineSet, "w", sized(7), { labels: WORKERS, annotations });
  await run(harness);
  for (const id of "134567") await bringUp(harness, id, id !== "1");
  await harness.update(MachineStatus, "3", {}, { labels: IN_SET });
  await harness.update(MachineSetNode, "7", {}, {
    annotations: { [ANNOTATION_MACHINE_LOCKED]: "" },
  });
  for (const expected of ["123567", "13567", "3567", "567", "57", "7"]) {
    await harness.update(MachineSet, "w", sized(expected.length));
    strictEqual((await idsOf(harness)).join(""), expected);
  }
  await harness.update(MachineSet, "w", sized(0));
  await harness.eventuallyWaits(
    NAME,
    "w",
    ({ reason }) => match(reason, /locked machines cannot be removed: 7/),
  );
  await harness.update(MachineSetNode, "7", {}, { annotations: {} });
  deepStrictEqual(await idsOf(harness), ["7"], "unlocking a machine does not remove it");
});

Deno.test("a set changes from named machines to a class and back without losing one", async () => {
  await using harness = await prepare(["m1", "m2", "m3"]);
  await harness.create(MachineSet, "w", {}, { labels: WORKERS });
  await harness.create(MachineSetNode, "m3", {}, { labels: IN_SET });
  await run(harness);
  for (const spec of [sized(2), {}]) {
    await harness.update(MachineSet, "w", spec);
    deepStrictEqual(await idsOf(harness), ["m1", "m3"]);
    for (const { metadata } of await harness.list(MachineSetNode)) {
      strictEqual(LABEL_FROM_CLASS in metadata.labels, "machineAllocation" in spec);
    }
  }
});

Deno.test("stored nodes with an owner are kept, and their owner is removed", async () => {
  await using harness = await prepare(["m1", "m2"]);
  await harness.create(MachineSet, "w", sized(1), { labels: WORKERS });
  await harness.create(MachineSetNode, "m2", {}, { labels: IN_SET, owner: NAME });
  await run(harness);
  deepStrictEqual(await idsOf(harness), ["m2"]);
  const { metadata } = await harness.eventually(MachineSetNode, "m2");
  ok(metadata.owner === "" && LABEL_FROM_CLASS in metadata.labels);
});

Deno.test("a machine that is replaced leaves when the new one has passed the health gate", async () => {
  for (const [spec, named, successor] of [[sized(1), "", "m2"], [{}, "m3", "m3"]] as const) {
    await using harness = await prepare(["m1", "m2", "m3"]);
    await harness.create(MachineSet, "w", spec, { labels: WORKERS });
    await harness.create(MachineSetNode, "m1", {}, {
      labels: IN_SET,
      annotations: { [ANNOTATION_REPLACE]: named },
    });
    await bringUp(harness, "m1");
    await run(harness);
    deepStrictEqual(await idsOf(harness), ["m1", successor]);
    await bringUp(harness, successor);
    deepStrictEqual(await idsOf(harness), ["m1", successor]);
    await harness.create(ClusterMaintenance, "c", { controlPlaneWatch: "0s" });
    await createRunningMachine(harness, successor);
    await harness.eventuallyGone(MachineSetNode, "m1");
  }
});

Deno.test("the removal of a named successor cancels the replacement", async () => {
  await using harness = await prepare(["m1", "m2"]);
  await harness.create(MachineSet, "w", {}, { labels: WORKERS });
  await harness.create(MachineSetNode, "m1", {}, {
    labels: IN_SET,
    annotations: { [ANNOTATION_REPLACE]: "m2" },
  });
  await run(harness);
  await harness.update(MachineSetNode, "m2", {}, { finalizers: ["test"] });
  await harness.teardown(MachineSetNode, "m2");
  await harness.eventually(
    MachineSetNode,
    "m1",
    ({ metadata }) => strictEqual(ANNOTATION_REPLACE in metadata.annotations, false),
  );
});

Deno.test("the only etcd member is not removed before its replacement has joined etcd", async () => {
  await using harness = await prepare(["m1", "m2"]);
  const labels = { ...PLANES, [LABEL_MACHINE_SET]: "p", [LABEL_CONNECTED]: "" };
  const inEtcd = { annotations: { [ANNOTATION_ETCD_HEALTH]: "healthy" } };
  await harness.create(MachineSet, "p", {}, { labels: PLANES });
  await harness.create(MachineSetNode, "m1", {}, {
    labels,
    annotations: { [ANNOTATION_REPLACE]: "m2" },
  });
  for (const id of ["m1", "m2"]) {
    await harness.create(ClusterMachine, id, {}, { labels });
    await harness.create(ClusterMachineStatus, id, { ready: false }, { labels });
  }
  await harness.update(ClusterMachineStatus, "m1", {}, inEtcd);
  await run(harness);
  deepStrictEqual(await idsOf(harness, "p"), ["m1", "m2"]);
  await harness.update(ClusterMachineStatus, "m2", {}, inEtcd);
  deepStrictEqual(await idsOf(harness, "p"), ["m2"]);
});

Deno.test("a set of a locked cluster adds no machine, and only records a removal", async () => {
  await using harness = await prepare(["m1", "m2", "m3"]);
  await harness.create(MachineSet, "w", sized(2), { labels: WORKERS });
  await run(harness);
  await bringUp(harness, "m2", false);
  await bringUp(harness, "m1");
  await harness.update(MachineSetNode, "m2", {}, { finalizers: ["test"] });
  await harness.create(Cluster, "c", {}, { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } });
  await harness.update(MachineSet, "w", sized(1));
  deepStrictEqual(await annotationsOf(harness, "m2"), [ANNOTATION_SCALED_DOWN]);
  await harness.update(MachineSet, "w", sized(3));
  deepStrictEqual(await idsOf(harness), ["m1", "m2"]);
});

/** The class-based set `w` after a scale-down from two machines, whose machine `m2` is draining. */
async function scaleDown(): Promise<Harness> {
  const harness = await prepare(["m1", "m2", "m3"]);
  const annotations = { [ANNOTATION_LEAVE_FIRST]: "m2" };
  await harness.create(MachineSet, "w", sized(2), { labels: WORKERS, annotations });
  await run(harness);
  for (const id of ["m1", "m2"]) {
    await bringUp(harness, id);
    await harness.create(ClusterMachineConfigStatus, id, { clusterMachineConfigSha256: "a" });
    await harness.update(MachineSetNode, id, {}, { finalizers: ["test"] });
  }
  await harness.update(MachineSet, "w", sized(1));
  deepStrictEqual(await idsOf(harness), ["m1"]);
  return harness;
}

async function annotationsOf(harness: Harness, id: string): Promise<string[]> {
  await harness.settled();
  return Object.keys((await harness.find(MachineSetNode, id))?.metadata.annotations ?? {}).sort();
}

Deno.test("a set that grows again takes back the machine that it is draining", async () => {
  await using harness = await scaleDown();
  deepStrictEqual(await annotationsOf(harness, "m2"), [
    ANNOTATION_MAY_DRAIN,
    ANNOTATION_SCALED_DOWN,
  ]);
  await harness.update(MachineSet, "w", sized(2));
  deepStrictEqual([await idsOf(harness), await annotationsOf(harness, "m2")], [["m1", "m2"], []]);
});

Deno.test("a set takes back no machine whose guards have passed", async () => {
  await using harness = await scaleDown();
  await harness.update(ClusterMachineConfigStatus, "m2", { removal: { isCleared: true } });
  await run(harness);
  await harness.update(MachineSet, "w", sized(2));
  deepStrictEqual(await idsOf(harness), ["m1", "m3"]);
  ok((await annotationsOf(harness, "m2")).includes(ANNOTATION_MAY_LEAVE));
});

Deno.test("a set takes back no machine that a user has released", async () => {
  await using harness = await scaleDown();
  await harness.create(NodeForceDestroyRequest, "m2", {});
  await harness.update(MachineSet, "w", sized(2));
  deepStrictEqual(await idsOf(harness), ["m1", "m3"]);
});

Deno.test("a paused set records its whole surplus at once, and starts no removal", async () => {
  await using harness = await prepare(["m1", "m2", "m3"]);
  await harness.create(MachineSet, "w", sized(3), { labels: WORKERS });
  await harness.create(ClusterMaintenance, "c", { pause: {} });
  await run(harness);
  for (const id of ["m1", "m2", "m3"]) {
    await bringUp(harness, id);
    await harness.update(MachineSetNode, id, {}, { finalizers: ["test"] });
  }
  await harness.update(MachineSet, "w", { ...sized(1), deleteStrategy: 1 });
  deepStrictEqual(await idsOf(harness), ["m1"]);
  deepStrictEqual(await annotationsOf(harness, "m2"), [ANNOTATION_SCALED_DOWN]);
});
