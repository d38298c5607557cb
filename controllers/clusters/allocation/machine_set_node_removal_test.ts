// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { nextTick } from "../../../lib/base/tick.ts";
import type { Harness } from "../../../lib/cosi/testing.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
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
  ANNOTATION_WIPE_CONSENT,
  LABEL_CONNECTED,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { withEtcdMutex } from "../../safety/etcd/mutex.ts";
import { createRunningMachine } from "../../safety/evidence/testing.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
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

Deno.test("a machine that deletion protection holds is neither drained nor replaced", async () => {
  await using harness = await prepare(["m1", "m2"]);
  await harness.create(MachineSet, "w", sized(1), { labels: WORKERS });
  await run(harness);
  await bringUp(harness, "m1");
  await harness.create(Cluster, "c", {}, {
    annotations: { [SETTINGS.deletionProtection.key]: "true" },
  });
  const mark = (annotations: Record<string, string>) =>
    harness.update(MachineSetNode, "m1", {}, {
      finalizers: ["test"],
      phase: "tearingDown",
      annotations,
    });
  for (const annotations of [{}, { [ANNOTATION_WIPE_CONSENT]: "held" }]) {
    await mark(annotations);
    deepStrictEqual(await annotationsOf(harness, "m1"), Object.keys(annotations));
    deepStrictEqual(await idsOf(harness), []);
  }
  await mark({ [ANNOTATION_WIPE_CONSENT]: "scale-down" });
  ok((await annotationsOf(harness, "m1")).includes(ANNOTATION_MAY_DRAIN));
  deepStrictEqual(await idsOf(harness), ["m2"]);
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

Deno.test("half of a planned scale-down does not let the set choose its kept machine", async () => {
  await using harness = await prepare(["m1", "m2", "m3"]);
  await harness.create(MachineSet, "w", sized(3), { labels: WORKERS });
  await run(harness);
  for (const id of ["m1", "m2", "m3"]) await bringUp(harness, id);
  // A surplus that a lock has kept is not chosen later.
  const locked = { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } };
  for (const id of ["m1", "m2", "m3"]) await harness.update(MachineSetNode, id, {}, locked);
  await harness.update(MachineSet, "w", sized(2));
  await harness.settled();
  const unlocked = { annotations: {}, finalizers: ["test"] };
  for (const id of ["m1", "m2", "m3"]) await harness.update(MachineSetNode, id, {}, unlocked);
  deepStrictEqual(await idsOf(harness), ["m1", "m2", "m3"]);
  // A change set writes its removals first, and then the size.
  await withEtcdMutex(await harness.state(), "c", async () => {
    await harness.teardown(MachineSetNode, "m3");
    for (let ticks = 0; ticks < 50; ticks++) await nextTick();
    await harness.update(MachineSet, "w", sized(1));
  });
  deepStrictEqual(await idsOf(harness), ["m1", "m2"]);
});

Deno.test("a started removal becomes final when it is cleared, released or has nothing to wipe", async () => {
  const changes: readonly ((harness: Harness) => Promise<unknown>)[] = [
    (harness) =>
      harness.update(ClusterMachineConfigStatus, "m2", {
        clusterMachineConfigSha256: "a",
        removal: { isCleared: true },
      }),
    (harness) => harness.create(NodeForceDestroyRequest, "m2", {}),
    (harness) => harness.teardown(ClusterMachine, "m2"),
    (harness) => harness.update(ClusterMachineConfigStatus, "m2", {}),
  ];
  for (const change of changes) {
    await using harness = await scaleDown();
    await change(harness);
    await run(harness);
    ok((await annotationsOf(harness, "m2")).includes(ANNOTATION_MAY_LEAVE));
  }
});

Deno.test("a control plane waits for a bootstrap call, and then for a successor's health gate", async () => {
  await using harness = await prepare([]);
  const labels = { ...PLANES, [LABEL_MACHINE_SET]: "p", [LABEL_CONNECTED]: "" };
  const annotations = { [ANNOTATION_ETCD_HEALTH]: "healthy" };
  await harness.create(MachineSet, "p", {}, { labels: PLANES });
  for (const id of ["m1", "m2"]) {
    await harness.create(MachineSetNode, id, {}, { labels, finalizers: ["test"] });
    await harness.create(ClusterMachine, id, {}, { labels });
    await harness.create(ClusterMachineStatus, id, { ready: true }, { labels, annotations });
  }
  await harness.create(ClusterBootstrapStatus, "c", {});
  await harness.teardown(MachineSetNode, "m1");
  for (const bootstrapped of [false, true]) {
    await harness.update(ClusterBootstrapStatus, "c", { bootstrapped, etcdMachines: ["m1"] });
    await run(harness);
    const { departureReason = "" } = (await harness.find(MachineSetAllocation, "p"))?.spec ?? {};
    match(departureReason, bootstrapped ? /m1 keeps serving/ : /may have been started on m1/);
  }
});

Deno.test("a replacement waits for a successor that is in another set", async () => {
  await using harness = await prepare([]);
  await harness.create(MachineSet, "w", {}, { labels: WORKERS });
  await harness.create(MachineSetNode, "m2", {});
  await harness.create(MachineSetNode, "m1", {}, {
    labels: IN_SET,
    annotations: { [ANNOTATION_REPLACE]: "m2" },
  });
  await run(harness);
  match((await harness.eventuallyWaits(NAME, "w")).reason, /m1 waits for m2, which is in a set/);
});
