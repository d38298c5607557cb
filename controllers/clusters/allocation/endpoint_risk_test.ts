// SPDX-License-Identifier: AGPL-3.0-or-later

// Removals that no plan has checked, such as those of auto-repair and Terraform.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Harness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { hasRemovalStarted } from "../../../resources/cluster/node_removal.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_REPLACE, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { addMachine, idsOf, NAME, PLANES, prepare, run, sized } from "./testing_harness.ts";

const LABELS = { ...PLANES, [LABEL_MACHINE_SET]: "p" };

/** The control planes `m1` to `m3`, of which `m3` has 192.0.2.3, and a free machine. */
async function start(host = "192.0.2.3", size?: number): Promise<Harness> {
  const harness = await prepare(["spare"]);
  const annotations = { [SETTINGS.endpoint.key]: `https://${host}:6443` };
  await harness.create(Cluster, "c", {}, { annotations });
  await harness.create(MachineSet, "p", size ? sized(size) : {}, { labels: PLANES });
  for (const index of [1, 2, 3]) {
    const id = `m${index}`;
    const network = { hostname: id, domainname: "example.org", addresses: [`192.0.2.${index}/24`] };
    await addMachine(harness, id, LABELS, { maintenance: false, network });
    await harness.create(MachineSetNode, id, {}, { labels: LABELS, finalizers: ["test"] });
    await harness.create(ClusterMachine, id, {}, { labels: LABELS });
  }
  return harness;
}

async function isLeaving(harness: Harness): Promise<boolean> {
  await harness.settled();
  return hasRemovalStarted((await harness.find(MachineSetNode, "m3"))?.metadata);
}

async function acknowledge(harness: Harness): Promise<void> {
  const { reason } = await harness.eventuallyWaits(
    NAME,
    "p",
    ({ code }) => strictEqual(code, "EndpointRemoved"),
  );
  const [, id = ""] = /rollout approve ([\w-]+)/.exec(reason) ?? [];
  await harness.create(RiskAcknowledgement, id, {}, { labels: { [LABEL_CLUSTER]: "c" } });
}

function runs(harness: Harness, id: string, config: string): Promise<void> {
  const redactedCurrentMachineConfig = `version: v1alpha1\n${config}\n`;
  return harness.create(ClusterMachineConfigStatus, id, { redactedCurrentMachineConfig }, {
    labels: LABELS,
  });
}

Deno.test("the control plane at the endpoint leaves only after an acknowledgement", async () => {
  for (const [host, size] of [["192.0.2.3"], ["M3.example.org"], ["192.0.2.3", 2]] as const) {
    await using harness = await start(host, size);
    if (size === undefined) await harness.teardown(MachineSetNode, "m3");
    await run(harness);
    ok(!await isLeaving(harness));
    await acknowledge(harness);
    ok(await isLeaving(harness));
  }
});

Deno.test("its replacement installs no successor before the acknowledgement", async () => {
  for (const successor of ["", "spare"]) {
    await using harness = await start("192.0.2.3", 3);
    await harness.update(MachineSetNode, "m3", {}, {
      annotations: { [ANNOTATION_REPLACE]: successor },
    });
    await run(harness);
    deepStrictEqual(await idsOf(harness, "p"), ["m1", "m2", "m3"]);
    await acknowledge(harness);
    await harness.eventually(MachineSetNode, "spare");
  }
});

Deno.test("after a change of the endpoint, it stays until no machine has the old one", async () => {
  await using harness = await start("192.0.2.10");
  await runs(harness, "w", "cluster: {controlPlane: {endpoint: 'https://192.0.2.3:6443'}}");
  await harness.teardown(MachineSetNode, "m3");
  await run(harness);
  ok(!await isLeaving(harness));
  await harness.destroy(ClusterMachineConfigStatus, "w");
  await harness.eventually(MachineSetNode, "m3", ({ metadata }) => ok(hasRemovalStarted(metadata)));
});

Deno.test("another address, a VIP and a deletion hold nothing", async () => {
  const vip = "{interfaces: [{interface: eth0, vip: {ip: 192.0.2.3}}]}";
  const annotations = { [SETTINGS.endpoint.key]: "https://192.0.2.1:6443" };
  const changes: ((harness: Harness) => Promise<unknown>)[] = [
    (harness) => harness.update(Cluster, "c", {}, { annotations }),
    (harness) => runs(harness, "m3", `machine: {type: controlplane, network: ${vip}}`),
    (harness) => harness.teardown(Cluster, "c"),
    (harness) => Promise.all(["m1", "m2"].map((id) => harness.teardown(MachineSetNode, id))),
  ];
  for (const change of changes) {
    await using harness = await start();
    await change(harness);
    await harness.teardown(MachineSetNode, "m3");
    await run(harness);
    ok(await isLeaving(harness), String(change));
  }
});
