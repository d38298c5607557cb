// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests the built-in time server and discovery service with machines that have no Internet access.

import assert from "node:assert/strict";
import { listResources, removeResource } from "../../lib/cosi/typed.ts";
import { startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { DiscoveryAffiliate } from "../../resources/cluster/discovery_affiliate.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TalosMember } from "../../resources/talos_cache/cluster.ts";
import { startSecuredSite } from "../support/secured_cluster.ts";
import { edit } from "../support/edit.ts";
import { CLUSTER, createCluster, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { createResource, within } from "../support/server_process.ts";
import { unprotect } from "../support/unprotect.ts";

Deno.test("machines without Internet access get their time and peers from the server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, kernelArgs, ntpPort, as } = cleanup.use(
    await startSecuredSite({
      discovery: { enabled: true },
      ntp: { enabled: true, bindAddress: "127.0.0.1:0" },
      // The machines start with a time server that they cannot reach.
      site: { timeServers: ["ntp.example.org"] },
      // Otherwise their boot goes on without the time.
      risks: { bootWithoutServer: false },
    }),
  );
  const options = { kernelArgs, ntpPort, world: createWorld(), bindAddress: "127.0.0.1" };
  const start = () =>
    cleanup.adopt(
      startMachine({ ...options, isAirGapped: true, hasImageCache: true, pace: paceAt(200) }),
      (machine) => machine.close(),
    );
  const [plane, worker] = [start(), start()];
  const until = (what: string, holds: () => boolean | Promise<boolean>) =>
    within(DEADLINE_MS, what, holds);
  const reader = await as("reader@example.org", "Reader");
  // The server mirrors the Member resources of both machines.
  const untilMembers = (count: number) =>
    until(`${count} members`, async () => (await reader.state.list(TalosMember)).length === count);
  await createCluster(state, [plane.uuid], [worker.uuid]);
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });

  await until("the services wait for the time", () => {
    const { apid, etcd, kubelet, trustd } = plane.view().services;
    return apid === "Running" && [etcd, kubelet, trustd].every((each) => each === "Waiting");
  });
  const data = "machine: {time: {servers: [ntp.example.org, 127.0.0.1]}}";
  await createResource(state, ConfigPatch, "time", { data }, { [LABEL_CLUSTER]: CLUSTER });
  await until("the cluster is ready", () => isReady(state));
  await until("the worker runs", () => worker.view().stage === "running");
  assert.ok(plane.calls.has("ntp") && worker.calls.has("ntp"));

  // The public service is unreachable, so each machine knows only itself.
  await untilMembers(2);
  assert.deepEqual(listResources(state, DiscoveryAffiliate), []);
  const features = { useEmbeddedDiscoveryService: true };
  await edit(state, Cluster, CLUSTER, { spec: { features } });
  await untilMembers(4);
  await until("both are stored", () => listResources(state, DiscoveryAffiliate).length === 2);

  await unprotect(state, CLUSTER);
  await removeResource(state, MachineSetNode, worker.uuid);
  await untilMembers(1);
  await until("one is stored", () => listResources(state, DiscoveryAffiliate).length === 1);
});
