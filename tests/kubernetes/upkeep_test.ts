// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests exposed services, the node audit and discovery cleanup on emulated machines.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { Cluster as Discovery } from "../../proto/gen/talos/discovery_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { DiscoveryAffiliateDeleteTask } from "../../resources/kubernetes/discovery.ts";
import { ExposedService } from "../../resources/kubernetes/services.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { KubernetesNodeAuditResult, KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { implementService } from "../../lib/rpc/grpc/service.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { startSecuredSite } from "../support/secured_cluster.ts";
import { edit } from "../support/edit.ts";
import { CLUSTER, createCluster, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { createResource, within } from "../support/server_process.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { unprotect } from "../support/unprotect.ts";

const labels = { [LABEL_CLUSTER]: CLUSTER };
const SERVICE = `apiVersion: v1
kind: Service
metadata:
  name: web
  annotations:
    omni-kube-service-exposer.sidero.dev/port: "50080"
    omni-kube-service-exposer.sidero.dev/prefix: shop
spec: {ports: [{port: 80}]}`;

function startDiscovery(cleanup: AsyncDisposableStack) {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const discovery = {
    url: `http://127.0.0.1:${listener.port}`,
    isDown: true,
    deleted: [] as string[],
  };
  const service = implementService(Discovery, {
    affiliateDelete: ({ clusterId, affiliateId }) => {
      if (discovery.isDown) throw new CodedError("unavailable", "down");
      discovery.deleted.push(`${clusterId} ${affiliateId}`);
      return {};
    },
  });
  const server = createRpcServer({ services: [service], log });
  const serving = server.serve(listener);
  cleanup.defer(() => (server.close(), serving));
  return discovery;
}

Deno.test("the server manages the Kubernetes objects of a cluster", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const discovery = startDiscovery(cleanup);
  const port = freeTcpPort();
  const site = cleanup.use(
    await startSecuredSite({
      discoveryServices: [discovery.url],
      workloadProxy: { domain: `*.Apps.localhost:${port}`, bindAddress: `127.0.0.1:${port}` },
    }),
  );
  const { state, kernelArgs } = site;
  // The clock is an hour behind, so a silent node appears to have been silent for an hour.
  const world = createWorld(() => Date.now() - 3_600_000);
  const [plane = "", worker = ""] = [1, 2].map(() =>
    cleanup.adopt(startMachine({ kernelArgs, world, bindAddress: "127.0.0.1" }), (it) => it.close())
      .uuid
  );
  const data = `cluster: {discovery: {registries: {service: {endpoint: "${discovery.url}/"}}}}`;
  await createResource(state, ConfigPatch, "discovery", { data }, labels);
  await createCluster(state, [plane], [worker]);
  const until = (what: string, holds: () => unknown) =>
    within(DEADLINE_MS, what, () => Boolean(holds()));
  await until(
    "both nodes are seen",
    () => peekResource(state, KubernetesStatus, CLUSTER)?.spec.nodes.length === 2,
  );
  const [[clusterId, cluster] = []] = world.clusters();
  ok(cluster);

  await t.step("manifests wait for the end of a pause", async () => {
    const names = () => [...cluster.objects.all.keys()].filter((key) => key.startsWith("Service/"));
    const before = names();
    await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { pause: {} } });
    await createResource(state, KubernetesManifestGroup, "web", { mode: 1, data: SERVICE }, labels);
    await until(
      "they wait",
      () =>
        listResources(state, ControllerWait).some(({ spec }) =>
          spec.controller.includes("Manifest") && spec.reason.includes("paused")
        ),
    );
    strictEqual(names().length, before.length);
    await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: {} });
    await until("they are applied", () => names().length > before.length);
  });

  await t.step("a user can reach an exposed service until the feature is disabled", async () => {
    const hasExposer = () =>
      cluster.objects.all.has("DaemonSet/kube-system/batuta-service-exposer");
    const switchInPause = async (enableWorkloadProxy: boolean) => {
      await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { pause: {} } });
      await edit(state, Cluster, CLUSTER, { spec: { features: { enableWorkloadProxy } } });
      await until(
        "the exposer waits",
        () =>
          listResources(state, ControllerWait).some(({ spec }) =>
            spec.controller.includes("WorkloadProxy") && spec.reason.includes("paused")
          ),
      );
      strictEqual(hasExposer(), !enableWorkloadProxy);
      await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: {} });
    };
    await switchInPause(true);
    await until("it is exposed", () => hasExposer() && listResources(state, ExposedService)[0]);
    using person = new TestBrowser(site);
    using jar = new TestBrowser(site, { allowHost: true });
    // Not every resolver knows the names under localhost.
    const browser = {
      fetch: (url: string) =>
        jar.fetch(url.replace("shop.apps.localhost", "127.0.0.1"), {
          headers: { host: new URL(url).host },
        }),
    };
    await person.useLink(site.adminLink?.reveal() ?? "", "ann@example.org");
    let url = `${listResources(state, ExposedService)[0]?.spec.url}/cart`;
    strictEqual(url, `http://shop.apps.localhost:${port}/cart`);
    for (const hop of [browser, person, browser]) {
      url = (await hop.fetch(url)).headers.get("location") ?? "";
    }
    match((await browser.fetch(url)).text, /"port":50080.*"\/cart"/);
    await switchInPause(false);
    await until("it is gone", () => !hasExposer() && !listResources(state, ExposedService)[0]);
    strictEqual((await browser.fetch(url)).status, 404);
  });

  await t.step("a Reader neither sees bootstrap manifests nor runs pre-checks", async () => {
    const { management } = await site.as("reader@example.org", "Reader");
    const call = { metadata: { context: CLUSTER } };
    const denied = { code: "permissionDenied" };
    await rejects(
      Array.fromAsync(management.kubernetesSyncManifests({ dryRun: true }, call)),
      denied,
    );
    await rejects(management.kubernetesUpgradePreChecks({ newVersion: "1.34.1" }, call), denied);
  });

  await t.step("only a node that is silent and has no machine is deleted", async () => {
    const own = cluster.nodes.list().find(({ spec }) => spec.machineId === worker)?.spec;
    ok(own);
    for (const name of ["alive", "ghost"]) {
      cluster.nodes.register({ ...own, name, machineId: name });
    }
    for (const name of [own.name, "ghost"]) cluster.nodes.silence(name);
    await until(
      "the audit",
      () =>
        peekResource(state, KubernetesNodeAuditResult, CLUSTER)?.spec.deletedNodes.includes(
          "ghost",
        ),
    );
    strictEqual(cluster.nodes.list().length, 3);
    cluster.nodes.register(own);
    // Pods on a node that is not ready never terminate, which would block the drain below.
    cluster.nodes.edit(own.name, { isReady: true });
  });

  await t.step(
    "a removal does not wait for the discovery service, which is updated later",
    async () => {
      const id = peekResource(state, ClusterMachineIdentity, worker)?.spec.nodeIdentity ?? "";
      await removeResource(state, MachineSetNode, worker);
      await until("the task", () => peekResource(state, DiscoveryAffiliateDeleteTask, id));
      strictEqual(peekResource(state, ClusterMachine, worker), undefined);
      discovery.isDown = false;
      await edit(state, Cluster, CLUSTER, { spec: { features: { enableWorkloadProxy: true } } });
      await until("its end", () => !peekResource(state, DiscoveryAffiliateDeleteTask, id));
      deepStrictEqual(discovery.deleted, [`${clusterId} ${id}`]);
    },
  );

  await t.step("deleting the cluster deletes all its resources", async () => {
    await until("it is exposed", () => listResources(state, ExposedService)[0]);
    await unprotect(state, CLUSTER);
    await removeResource(state, Cluster, CLUSTER);
    await until(
      "all is gone",
      () =>
        CATALOGUE.every((type) =>
          !peekResource(state, type, CLUSTER) && listResources(state, type, labels).length === 0
        ),
    );
  });
});
