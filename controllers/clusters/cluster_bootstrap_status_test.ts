// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { startHarness } from "../../lib/cosi/testing.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { clusterBootstrapStatusController } from "./cluster_bootstrap_status.ts";
import { NO_BACKUPS } from "./backup/testing.ts";
import { systemClock } from "../../lib/base/clock.ts";

const CONTROLLER = "cluster.ClusterBootstrapStatusController";
const CLUSTER = { [LABEL_CLUSTER]: "c" };
const CONTROL_PLANE = { labels: { ...CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" } };

function startFixture(failures = 0, clock = systemClock) {
  const calls: string[] = [];
  const withData = new Set<string>();
  const harness = startHarness(clusterBootstrapStatusController({
    ...NO_BACKUPS,
    clock,
    talos: {
      hasEtcdData: ({ machineId }) => Promise.resolve(withData.has(machineId)),
      bootstrap: ({ machineId }, { signal } = {}) => {
        calls.push(machineId);
        if (machineId === "hangs") {
          return systemClock.sleep(60_000, signal).then(() => signal?.throwIfAborted());
        }
        return calls.length <= failures ? Promise.reject(new Error("not yet")) : Promise.resolve();
      },
    },
  }));
  return { calls, withData, harness };
}

type Harness = ReturnType<typeof startFixture>["harness"];

async function createMachine(harness: Harness, id: string, stage: Stage, isReached = true) {
  await harness.create(Machine, id, { managementAddress: "fdae::2", connected: true });
  await harness.create(ClusterMachine, id, {}, CONTROL_PLANE);
  await harness.create(ClusterMachineStatus, id, { stage, configUpToDate: true }, CONTROL_PLANE);
  if (!isReached) return;
  await harness.create(TalosSessionStatus, id, { connected: true }, { labels: CLUSTER });
}

Deno.test("etcd is bootstrapped once, on one control plane, despite failures and restarts", async () => {
  const { calls, harness } = startFixture(2);
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "b", Stage.BOOTING);
  await createMachine(harness, "a", Stage.CONFIGURING);
  await harness.eventually(
    ClusterBootstrapStatus,
    "c",
    ({ spec }) => strictEqual(spec.bootstrapped, true),
  );
  deepStrictEqual(calls, ["b", "b", "b"]);
  await harness.restart();
  await harness.update(ClusterMachineStatus, "a", { stage: Stage.RUNNING, configUpToDate: true });
  await harness.settled();
  strictEqual(calls.length, 3);
});

Deno.test("nobody is asked to add a control plane that a machine class supplies", async () => {
  await using harness = startFixture().harness;
  await harness.create(Cluster, "c", {});
  await harness.eventuallyWaits(CONTROLLER, "c", ({ reason }) => match(reason, /no control plane/));
  const machineAllocation = { name: "vsphere", machineCount: 1 };
  await harness.create(MachineSet, "c-control-planes", { machineAllocation }, CONTROL_PLANE);
  await harness.eventuallyWaits(CONTROLLER, "c", ({ reason }) => match(reason, /machine class/));
});

Deno.test("etcd is not bootstrapped on a machine with data of an earlier cluster", async () => {
  const { calls, withData, harness } = startFixture();
  await using _ = harness;
  withData.add("a");
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "a", Stage.BOOTING);
  await harness.eventuallyWaits(
    CONTROLLER,
    "c",
    ({ reason }) =>
      match(reason, /machine "a" has data of an earlier etcd cluster; remove the machine/),
  );
  deepStrictEqual([calls, await harness.find(ClusterBootstrapStatus, "c")], [[], undefined]);
  // After a wipe the machine can be bootstrapped.
  withData.clear();
  await harness.eventually(ClusterBootstrapStatus, "c", () => deepStrictEqual(calls, ["a"]));
});

Deno.test("etcd is not bootstrapped on a machine without a Talos session", async () => {
  const { calls, harness } = startFixture();
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "a", Stage.RUNNING, false);
  await harness.eventuallyWaits(CONTROLLER, "c");
  strictEqual(calls.length, 0);
  await harness.create(TalosSessionStatus, "a", { connected: true }, { labels: CLUSTER });
  await harness.eventually(ClusterBootstrapStatus, "c", () => strictEqual(calls.length, 1));
});

Deno.test("etcd is not bootstrapped on a second machine when the first is unreachable", async () => {
  const { calls, harness } = startFixture(1_000);
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "a", Stage.RUNNING);
  await harness.eventuallyWaits(
    CONTROLLER,
    "c",
    ({ state }) => strictEqual(state, "failing"),
  );
  // etcd may have been bootstrapped: the reply was lost, and now the machine is unreachable.
  await harness.update(TalosSessionStatus, "a", { connected: false });
  await createMachine(harness, "b", Stage.RUNNING);
  await harness.eventuallyWaits(
    CONTROLLER,
    "c",
    ({ reason }) => match(reason, /on machine a,/),
  );
  strictEqual(calls.includes("b"), false);
  // Once the machine has left the cluster, it can no longer hold the cluster's etcd.
  await harness.destroy(ClusterMachine, "a");
  await harness.destroy(ClusterMachineStatus, "a");
  await harness.eventuallyWaits(CONTROLLER, "c", () => strictEqual(calls.at(-1), "b"));
});

Deno.test("etcd counts as bootstrapped once another has joined, even if the first member is lost", async () => {
  const { calls, harness } = startFixture(1_000);
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "a", Stage.RUNNING);
  await harness.eventuallyWaits(CONTROLLER, "c", () => strictEqual(calls[0], "a"));
  await harness.update(TalosSessionStatus, "a", { connected: false });
  await createMachine(harness, "b", Stage.RUNNING);
  await harness.update(ClusterMachineStatus, "b", { stage: Stage.RUNNING, ready: true });
  await harness.eventually(
    ClusterBootstrapStatus,
    "c",
    ({ spec }) => strictEqual(spec.bootstrapped, true),
  );
  strictEqual(calls.includes("b"), false);
});

Deno.test("etcd is started anew after the last control plane has left", async () => {
  const { calls, harness } = startFixture();
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "a", Stage.RUNNING);
  await harness.eventually(
    ClusterBootstrapStatus,
    "c",
    ({ spec }) => strictEqual(spec.bootstrapped, true),
  );
  await harness.destroy(ClusterMachineStatus, "a");
  await harness.destroy(ClusterMachine, "a");
  await createMachine(harness, "b", Stage.RUNNING);
  await harness.eventually(
    ClusterBootstrapStatus,
    "c",
    ({ spec }) => strictEqual(spec.bootstrapped && calls.at(-1) === "b", true),
  );
  deepStrictEqual(calls, ["a", "b"]);
});

Deno.test("etcd is not bootstrapped while other control planes have old etcd data", async () => {
  const { calls, withData, harness } = startFixture();
  await using _ = harness;
  withData.add("b");
  for (const id of ["a", "b"]) await createMachine(harness, id, Stage.BOOTING);
  await harness.create(Cluster, "c", {});
  await harness.eventuallyWaits(CONTROLLER, "c", ({ reason }) => match(reason, /"b" has data/));
  deepStrictEqual(calls, []);
});

Deno.test("a machine that leaves before its bootstrap is confirmed is checked for etcd data", async () => {
  for (const wasStarted of [true, false]) {
    const { calls, withData, harness } = startFixture(1_000);
    await using _ = harness;
    await harness.create(Cluster, "c", {});
    await createMachine(harness, "a", Stage.BOOTING);
    await harness.eventuallyWaits(CONTROLLER, "c", () => strictEqual(calls[0], "a"));
    await harness.stop();
    if (wasStarted) withData.add("a");
    await harness.teardown(ClusterMachine, "a");
    await createMachine(harness, "b", Stage.BOOTING);
    calls.length = 1_000;
    await harness.restart();
    await harness.eventually(
      ClusterBootstrapStatus,
      "c",
      ({ spec }) => strictEqual(spec.bootstrapped, true),
    );
    deepStrictEqual(calls.slice(1_000), [wasStarted ? "a" : "b"]);
  }
});

Deno.test("a hanging bootstrap times out sooner than an upload, and then waits for its machine", async () => {
  const { harness } = startFixture(0, {
    nowMs: () => Date.now(),
    sleep: (ms, signal) => systemClock.sleep(ms / 10_000, signal),
  });
  await using _ = harness;
  await harness.create(Cluster, "c", {});
  await createMachine(harness, "hangs", Stage.BOOTING);
  await harness.eventuallyWaits(CONTROLLER, "c", ({ reason }) => match(reason, /within 120 s/));
  await harness.update(TalosSessionStatus, "hangs", { connected: false });
  await harness.eventuallyWaits(
    CONTROLLER,
    "c",
    ({ reason }) => match(reason, /bootstrapped on machine hangs, which is not ready/),
  );
});

Deno.test("a cluster has a creation time only if this server has started its etcd", async () => {
  for (const isAdopted of [false, true]) {
    await using harness = startFixture().harness;
    const annotations = isAdopted ? { [ANNOTATION_IMPORT_IN_PROGRESS]: "" } : {};
    await harness.create(Cluster, "c", {}, { annotations });
    await createMachine(harness, "a", Stage.BOOTING);
    await harness.eventually(
      ClusterBootstrapStatus,
      "c",
      ({ spec }) => strictEqual(spec.bootstrapped, true),
    );
    await harness.update(Cluster, "c", {}, { annotations: {} });
    await harness.settled();
    const status = await harness.find(ClusterBootstrapStatus, "c");
    strictEqual(status?.spec.createdAt === undefined, isAdopted);
  }
});
