// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  addMachine,
  ALL,
  bringUp,
  idsOf,
  IN_SET,
  NAME,
  PLANES,
  prepare,
  run,
  sized,
  WORKERS,
} from "./testing_harness.ts";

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

Deno.test("a set reports a missing class, unless its cluster is locked", async () => {
  await using harness = await prepare(["m1"]);
  await harness.create(MachineSet, "w", { machineAllocation: { name: "typo", machineCount: 1 } }, {
    labels: WORKERS,
  });
  await run(harness);
  match((await harness.eventuallyWaits(NAME, "w")).reason, /class "typo" does not exist/);
  await harness.create(Cluster, "c", {}, { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } });
  await harness.update(MachineSet, "w", sized(1));
  await harness.settled();
  strictEqual((await harness.find(MachineSetAllocation, "w"))?.spec.missing, 1);
});

Deno.test("a set that has just lost its class keeps its nodes' labels, for the client that lists them", async () => {
  await using harness = await prepare(["m1"]);
  await harness.create(MachineSet, "w", sized(1), { labels: WORKERS });
  await run(harness);
  await run(harness, 600_000);
  await harness.update(MachineSet, "w", {});
  await harness.settled();
  ok(LABEL_FROM_CLASS in (await harness.eventually(MachineSetNode, "m1")).metadata.labels);
  await harness.update(MachineSetNode, "m1", {}, { labels: IN_SET });
  await harness.eventuallyGone(MachineSetAllocation, "w");
});
