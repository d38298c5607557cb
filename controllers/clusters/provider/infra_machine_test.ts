// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { InfraMachineConfigSpec_AcceptanceStatus } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import {
  InfraMachine,
  InfraMachineConfig,
  InfraMachineRegistration,
  InfraMachineStatus,
} from "../../../resources/provider/infra_machine.ts";
import { infraMachineController } from "./infra_machine.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";

const ACCEPTED = { acceptanceStatus: InfraMachineConfigSpec_AcceptanceStatus.ACCEPTED };

async function take(harness: Harness, cluster: string): Promise<void> {
  await harness.create(Cluster, cluster, { talosVersion: "1.12.11" });
  await harness.create(MachineSetNode, "m", {}, {
    labels: { [LABEL_CLUSTER]: cluster, [LABEL_MACHINE_SET]: cluster },
  });
}

async function told(harness: Harness) {
  await harness.settled();
  const { metadata, spec } = await harness.eventually(InfraMachine, "m");
  return { ...spec, place: [metadata.labels[LABEL_CLUSTER], spec.wipeId] };
}

async function start(): Promise<Harness> {
  const harness = startHarness(
    infraMachineController({ teardown: { tearDown: () => Promise.resolve() } }),
  );
  await harness.create(InfraMachineRegistration, "m", {}, {
    labels: { [LABEL_INFRA_PROVIDER_ID]: "p", [LABEL_STATIC_MACHINE]: "" },
  });
  await harness.create(InfraMachineStatus, "m", { readyToUse: true });
  return harness;
}

Deno.test("a machine is wiped after it has left, and before the next cluster, also across a restart", async () => {
  await using harness = await start();
  await take(harness, "a");
  deepStrictEqual((await told(harness)).place, [undefined, ""]);
  await harness.create(InfraMachineConfig, "m", ACCEPTED);
  deepStrictEqual((await told(harness)).place, ["a", ""]);
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "a" } });
  await harness.destroy(MachineSetNode, "m");
  deepStrictEqual((await told(harness)).place, ["a", ""]);
  await harness.stop();
  await harness.destroy(ClusterMachine, "m");
  await take(harness, "b");
  for (const _ of [1, 2]) {
    await harness.restart();
    deepStrictEqual((await told(harness)).place, [undefined, "1"]);
  }
  await harness.update(InfraMachineStatus, "m", { readyToUse: true, installed: true });
  deepStrictEqual((await told(harness)).place, [undefined, "1"]);
  await harness.update(InfraMachineStatus, "m", { readyToUse: true });
  deepStrictEqual((await told(harness)).place, ["b", "1"]);
});

Deno.test("a power-off request ends when a cluster takes the machine; a later one applies", async () => {
  await using harness = await start();
  await harness.create(InfraMachineConfig, "m", { ...ACCEPTED, powerOffRequestId: "first" });
  strictEqual((await told(harness)).powerOffRequestId, "first");
  await take(harness, "a");
  strictEqual((await told(harness)).powerOffRequestId, "");
  await harness.update(InfraMachineConfig, "m", { ...ACCEPTED, powerOffRequestId: "second" });
  strictEqual((await told(harness)).powerOffRequestId, "second");
  await harness.destroy(MachineSetNode, "m");
  // The machine must be powered on to be wiped.
  strictEqual((await told(harness)).powerOffRequestId, "");
});

Deno.test("rewriting the config without the last reboot ID requests no reboot", async () => {
  await using harness = await start();
  await harness.create(InfraMachineConfig, "m", { ...ACCEPTED, requestedRebootId: "first" });
  strictEqual((await told(harness)).requestedRebootId, "first");
  await harness.update(InfraMachineConfig, "m", { ...ACCEPTED, extraKernelArgs: "quiet" });
  strictEqual((await told(harness)).requestedRebootId, "first");
  await harness.update(InfraMachineConfig, "m", { ...ACCEPTED, requestedRebootId: "second" });
  strictEqual((await told(harness)).requestedRebootId, "second");
});

Deno.test("an acceptance stored by an earlier release does not wipe a cluster member", async () => {
  await using harness = await start();
  await take(harness, "a");
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "a" } });
  await harness.create(InfraMachineConfig, "m", ACCEPTED);
  strictEqual(
    (await told(harness)).acceptanceStatus,
    InfraMachineConfigSpec_AcceptanceStatus.PENDING,
  );
  await harness.destroy(MachineSetNode, "m");
  await harness.destroy(ClusterMachine, "m");
  strictEqual((await told(harness)).acceptanceStatus, ACCEPTED.acceptanceStatus);
});

Deno.test("a machine that moves to its real cluster after a restore is not wiped", async () => {
  await using harness = await start();
  await harness.create(InfraMachineConfig, "m", ACCEPTED);
  await take(harness, "a");
  deepStrictEqual((await told(harness)).place, ["a", ""]);
  await harness.create(MachineRestoreCheck, "m", {});
  await harness.destroy(MachineSetNode, "m");
  strictEqual((await told(harness)).cordoned, true);
  await take(harness, "b");
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "b" } });
  await harness.destroy(MachineRestoreCheck, "m");
  const { place, cordoned } = await told(harness);
  deepStrictEqual([place, cordoned], [["b", ""], false]);
});

Deno.test("an acceptance that is repeated after a restore wipes only a free machine", async () => {
  const { PENDING } = InfraMachineConfigSpec_AcceptanceStatus;
  for (const isReadopted of [true, false]) {
    await using harness = await start();
    await harness.create(MachineRestoreCheck, "m", {});
    await harness.create(InfraMachineConfig, "m", ACCEPTED);
    await told(harness);
    if (isReadopted) {
      await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "a" } });
    }
    await harness.destroy(MachineRestoreCheck, "m");
    strictEqual(
      (await told(harness)).acceptanceStatus,
      isReadopted ? PENDING : ACCEPTED.acceptanceStatus,
    );
  }
});
