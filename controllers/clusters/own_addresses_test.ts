// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource, type Harness, startHarness } from "../../lib/cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMove } from "../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { planClusterConfigVersion } from "./cluster_config_version.ts";
import { clusterEndpointController } from "./cluster_endpoint.ts";

const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };

async function join(h: Harness, id: string, addresses: string[], patch?: object): Promise<void> {
  if (patch !== undefined) {
    const config = { version: "v1alpha1", machine: { type: "controlplane", ...patch } };
    const data = new TextEncoder().encode(JSON.stringify(config));
    await h.create(ClusterMachineConfig, id, { data }, { labels });
  }
  await h.create(MachineStatus, id, { network: { addresses } }, { labels });
  await h.create(ClusterMachineStatus, id, { ready: true }, { labels });
  await h.create(MachineSetNode, id, {}, { labels });
}

async function listed(h: Harness): Promise<Record<string, string> | undefined> {
  await h.settled();
  return (await h.find(ClusterEndpoint, "c"))?.spec.ownAddresses?.byMachine;
}

async function start(bootsWithoutServer = true): Promise<Harness> {
  const h = startHarness(clusterEndpointController());
  await h.create(ClusterConfigVersion, "c", { bootsWithoutServer });
  await h.create(Cluster, "c", {});
  return h;
}

Deno.test("the list follows the membership and a ready member's address, not an outage", async () => {
  await using h = await start();
  await join(h, "a", ["192.0.2.1/24"]);
  await join(h, "b", ["2001:db8::2/64"]);
  deepStrictEqual(await listed(h), { a: "192.0.2.1", b: "2001:db8::2" });
  await h.update(ClusterMachineStatus, "a", { ready: false });
  await h.update(MachineStatus, "a", { network: { addresses: ["192.0.2.9/24"] } });
  await h.restart();
  deepStrictEqual(await listed(h), { a: "192.0.2.1", b: "2001:db8::2" });
  await h.update(ClusterMachineStatus, "a", { ready: true });
  deepStrictEqual(await listed(h), { a: "192.0.2.9", b: "2001:db8::2" });
  await h.update(ClusterMachineStatus, "b", { isRemoved: true });
  deepStrictEqual(await listed(h), { a: "192.0.2.9" });
  // The removal is canceled, and then the other one is the last to stay.
  await h.update(ClusterMachineStatus, "b", { isRemoved: false, ready: true });
  await h.update(ClusterMachineStatus, "a", { isRemoved: true });
  deepStrictEqual(await listed(h), { b: "2001:db8::2" });
  await h.destroy(MachineSetNode, "a");
  await h.update(ClusterMachineStatus, "b", { isRemoved: true });
  deepStrictEqual(await listed(h), { b: "2001:db8::2" });
});

Deno.test("a leaving control plane stays in the list until a staying one is ready", async () => {
  await using h = await start();
  await join(h, "a", ["192.0.2.1/24"]);
  await join(h, "b", ["192.0.2.2/24"]);
  await h.settled();
  await h.update(ClusterMachineStatus, "b", { ready: false });
  await h.update(ClusterMachineStatus, "a", { isRemoved: true });
  deepStrictEqual(await listed(h), { a: "192.0.2.1", b: "192.0.2.2" });
  await h.update(ClusterMachineStatus, "b", { ready: true });
  deepStrictEqual(await listed(h), { b: "192.0.2.2" });
  await h.update(ClusterMachineStatus, "b", { ready: false });
  deepStrictEqual(await listed(h), { b: "192.0.2.2" });
});

Deno.test("the list has the kubelet's address, and keeps it when another appears", async () => {
  await using h = await start();
  const nodeIP = { validSubnets: ["198.51.100.0/24"] };
  await join(h, "a", ["192.0.2.1/24", "198.51.100.5/24"], { kubelet: { nodeIP } });
  const interfaces = [{ interface: "eth0", vip: { ip: "192.0.2.10" } }];
  await join(h, "b", ["192.0.2.10/32", "192.0.2.20/24"], { network: { interfaces } });
  deepStrictEqual(await listed(h), { a: "198.51.100.5", b: "192.0.2.20" });
  const addresses = ["198.51.100.4/32", "198.51.100.5/24"];
  await h.update(MachineStatus, "a", { network: { addresses } });
  deepStrictEqual(await listed(h), { a: "198.51.100.5", b: "192.0.2.20" });
});

Deno.test("only a cluster that has had the setting has a list, and a move brings it along", async () => {
  await using h = await start(false);
  await h.create(MachineSetNode, "a", {}, { labels });
  strictEqual(await listed(h), undefined);
  await h.create(ClusterMove, "c", { pinned: { ownAddresses: { a: "192.0.2.1" } } });
  await h.update(ClusterConfigVersion, "c", { bootsWithoutServer: true });
  deepStrictEqual(await listed(h), { a: "192.0.2.1" });
  await h.update(ClusterConfigVersion, "c", { bootsWithoutServer: false });
  deepStrictEqual(await listed(h), { a: "192.0.2.1" });
});

Deno.test("a cluster takes the server's default only at its creation, unless it is adopted", () => {
  const decide = (byDefault: boolean, stored?: boolean, annotations = {}) => {
    const plan = planClusterConfigVersion(fakeResource(Cluster, "c", {}, { annotations }), {
      offered: fakeResource(OfferedTalosVersion, "1.13.9", { version: "1.13.9" }),
      current: stored === undefined
        ? undefined
        : fakeResource(ClusterConfigVersion, "c", { version: "v1.13", bootsWithoutServer: stored }),
      policy: fakeResource(RiskPolicy, "p", { bootWithoutServer: byDefault }),
      request: undefined,
      ...{ features: undefined, site: undefined, move: undefined, machinesLeft: 0 },
    });
    return plan.kind === "write" && plan.spec.bootsWithoutServer;
  };
  const { key } = SETTINGS.bootWithoutServer;
  deepStrictEqual([decide(true), decide(false)], [true, false]);
  deepStrictEqual([decide(true, false), decide(false, true)], [false, true]);
  strictEqual(decide(false, false, { [key]: "true" }), true);
  strictEqual(decide(true, true, { [key]: "false" }), false);
  strictEqual(decide(true, undefined, { [ANNOTATION_IMPORT_IN_PROGRESS]: "" }), false);
});

Deno.test("a list of 0.5.0 bypasses rollouts only after its next change", async () => {
  await using h = await start();
  const bypassesAfterRestart = async (): Promise<boolean | undefined> => {
    await h.restart();
    await h.settled();
    return (await h.find(ClusterEndpoint, "c"))?.spec.ownAddresses?.bypassesRollouts;
  };
  await join(h, "a", ["192.0.2.1/24"]);
  strictEqual(await bypassesAfterRestart(), true);
  await h.update(ClusterEndpoint, "c", { ownAddresses: { byMachine: { a: "192.0.2.1" } } });
  strictEqual(await bypassesAfterRestart(), false);
  await join(h, "b", ["192.0.2.2/24"]);
  strictEqual(await bypassesAfterRestart(), true);
});
