// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The program that `air_gapped_test.ts` runs in a network namespace. Its arguments are a directory
 * with `site.tar`, and the Talos versions to boot and to upgrade to.
 *
 * @module
 */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { silentLogger } from "../../lib/base/log.ts";
import { createResource, listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { NETWORK_BOOT } from "../../lab/boot/network_boot.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { importBundle } from "../../adapters/registry/import.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { DiscoveryAffiliate } from "../../resources/cluster/discovery_affiliate.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import * as label from "../../resources/labels.ts";
import { JoinTokenUsage } from "../../resources/link/join_token.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TalosMember } from "../../resources/talos_cache/cluster.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { CLUSTER, DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { OFFLINE_FACTORY } from "../support/small_bundle.ts";

const [directory = "", first = "", second = ""] = Deno.args;

// The namespace has only a loopback interface, so every service keeps its default port.
deepStrictEqual([...new Set(Deno.networkInterfaces().map(({ name }) => name))], ["lo"]);
await importBundle(`${directory}/registry`, `${directory}/site.tar`);
const config = parseConfig(JSON.stringify({
  machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
  kubernetesReleases: { discover: false },
  siderolink: { allowLocalAdvertised: true },
  wireguard: { mode: "user", advertisedEndpoint: "127.0.0.1:50180" },
  state: { kind: "memory" },
  machineStore: { path: `${directory}/machines.sqlite` },
  compression: { dictionaryPath: `${directory}/config.1.zdict` },
  serviceAccountKeyType: "ecdsa-p256",
  imageFactory: { baseUrl: OFFLINE_FACTORY, pxeBaseUrl: OFFLINE_FACTORY },
  registry: { enabled: true, offline: true },
  ntp: { enabled: true },
  discovery: { enabled: true },
  kms: { enabled: true },
  netboot: { enabled: true, allowedNetworks: ["127.0.0.0/8"], talosVersion: first },
}));
const server = await startServer(config, { log: silentLogger });
const { state } = server;
// Members are copied once a client has asked for them.
const channel = createChannel({
  dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal }),
  authority: `127.0.0.1:${server.apiPort}`,
});
await createRemoteState(channel).list(TalosMember).finally(() => channel.close());
const world = createWorld();
const machines = [1, 2, 3].map(() =>
  startMachine({
    kernelArgs: "",
    netbootUrl: "http://127.0.0.1:8097/boot.ipxe",
    isAirGapped: true,
    world,
    pace: paceAt(200),
  })
);

async function until(what: string, holds: () => unknown): Promise<void> {
  await within(DEADLINE_MS, what, () => Boolean(holds())).catch((cause) => {
    const waits = listResources(state, ControllerWait).map(({ spec }) => spec);
    throw new Error(JSON.stringify([machines.map((each) => each.view()), waits]), { cause });
  });
}

function setVersion(talosVersion: string): Promise<void> {
  const features = {
    diskEncryption: true,
    useEmbeddedDiscoveryService: true,
    disablePublicDiscoveryService: true,
  };
  const spec = { talosVersion, kubernetesVersion: "1.34.1", features };
  return putResource(state, Cluster, { id: CLUSTER, spec });
}

async function untilRunning(version: string): Promise<void> {
  await until(
    `the cluster runs ${version}, and each node knows all three`,
    () =>
      peekResource(state, TalosUpgradeStatus, CLUSTER)?.spec.lastUpgradeVersion === version &&
      peekResource(state, ClusterStatus, CLUSTER)?.spec.ready &&
      machines.every((each) => each.view().isReady && each.view().version === `v${version}`) &&
      listResources(state, DiscoveryAffiliate).length === 3 &&
      listResources(state, TalosMember).length === 9,
  );
}

function countsOf(name: string): number[] {
  return machines.map(({ calls }: EmulatedMachine) => calls.get(name) ?? 0);
}

for (const { uuid } of machines) await untilInventoried(state, uuid);
strictEqual(new Set(listResources(state, JoinTokenUsage).map(({ spec }) => spec.tokenId)).size, 3);

await setVersion(first);
await createResource(state, ClusterMaintenance, CLUSTER, { spec: { controlPlaneWatch: "0s" } });
const set = `${CLUSTER}-control-planes`;
const labels = { [label.LABEL_CLUSTER]: CLUSTER, [label.LABEL_CONTROL_PLANE_ROLE]: "" };
await createResource(state, MachineSet, set, { labels, spec: {} });
for (const { uuid } of machines) {
  await createResource(state, MachineSetNode, uuid, {
    labels: { ...labels, [label.LABEL_MACHINE_SET]: set },
    spec: {},
  });
}
await untilRunning(first);
for (const { disk, installation, calls } of machines) {
  for (const slots of [disk.volumes?.STATE, disk.volumes?.EPHEMERAL]) {
    ok(typeof slots === "object" && slots[0]?.sealedData, "the volume is encrypted");
  }
  ok(!installation?.kernelArgs?.includes("jointoken"));
  for (const name of [NETWORK_BOOT, "ntp", "discovery", "KMS/Seal"]) ok(calls.has(name), name);
}
match(await server.registry.metrics(), /batuta_registry_requests_total\{result="bundle"\} [1-9]/);

const [networkBoots, unseals] = [countsOf(NETWORK_BOOT), countsOf("KMS/Unseal")];
await setVersion(second);
await untilRunning(second);
deepStrictEqual(countsOf(NETWORK_BOOT), networkBoots, "installed machines boot from disk");
ok(countsOf("KMS/Unseal").every((count, at) => count >= (unseals[at] ?? 0) + 2));

await Promise.all(machines.map((machine) => machine.close()));
await server.close();
console.log("upgraded");
