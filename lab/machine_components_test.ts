// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ClusterService } from "../proto/gen/talos/cluster_pb.ts";
import { createClient } from "../lib/rpc/client.ts";
import { createTestCluster } from "./testing_cluster.ts";
import { isHealthy, withControlPlanes } from "./testing_control_plane.ts";

const STATUSES = ["k8s", "StaticPodStatuses.kubernetes.talos.dev"] as const;
const extraArgs = { "no-such-flag": "x" };

Deno.test("a kubelet with an unknown flag crashes while its Node stays Ready for a time", () =>
  withControlPlanes({}, async ({ first, world, until }) => {
    const { machine } = first;
    const node = () => world.nodes.list()[0];
    await until(() => isHealthy(first));
    const silentButReady = until(() => node()?.silentSinceMs !== undefined && !!node()?.isReady);
    await first.apply({ machine: { kubelet: { extraArgs } } });
    await silentButReady;
    await until(() => machine.view().services.kubelet === "Waiting" && !machine.view().isReady);
    await until(() => node()?.isUnknown === true);
    assert.equal(machine.view().servingPods.length, 3, "containers outlive the kubelet");
    assert.deepEqual(await first.list(...STATUSES), {});
    const log = (await first.api()).logs({ namespace: "system", id: "kubelet", tailLines: -1 });
    const text = Buffer.concat((await Array.fromAsync(log)).map(({ bytes }) => bytes)).toString();
    assert.match(text, /unknown flag: --no-such-flag/);
    await first.apply({ machine: { kubelet: { extraArgs: { "max-pods": "50" } } } });
    await until(() => isHealthy(first));
  }));

Deno.test("a kubelet takes its Node back when another machine with the same name stops", () =>
  withControlPlanes({}, async ({ first, world: { nodes }, until }) => {
    await until(() => isHealthy(first));
    const own = nodes.list()[0]?.spec;
    assert.ok(own);
    nodes.register({ ...own, machineId: "predecessor" });
    nodes.silence(own.name);
    await until(() => nodes.find(own.name)?.silentSinceMs === undefined);
    assert.equal(nodes.find(own.name)?.spec.machineId, own.machineId);
  }));

Deno.test("Talos stays ready after a fatal flag for a static pod, until it has polled", () =>
  withControlPlanes({}, async ({ first, until }) => {
    const { machine } = first;
    for (const [key, pod] of [["apiServer", "kube-apiserver"], ["scheduler", "kube-scheduler"]]) {
      await until(() => isHealthy(first));
      const isDown = () => !machine.view().servingPods.includes(pod ?? "");
      const readyButDown = until(() => isDown() && machine.view().isReady);
      await first.apply({ cluster: { [key ?? ""]: { extraArgs } } });
      await readyButDown;
      await until(() => isDown() && !machine.view().isReady);
      const statuses = await first.list(...STATUSES);
      assert.ok(`kube-system/${pod}-${machine.view().hostname}` in statuses);
      await first.apply();
    }
  }));

Deno.test("on Talos 1.14, a missing document stops the API server", () =>
  withControlPlanes({ talosVersion: "v1.14.1" }, async ({ first, until }) => {
    const { machine } = first;
    const document = (kind: string, fields: object) => ({
      apiVersion: "v1alpha1",
      kind,
      ...fields,
    });
    const apiServer = [
      { cluster: { apiServer: { $patch: "delete" } } },
      document("KubeAPIServerConfig", { image: "registry.k8s.io/kube-apiserver:v1.34.1" }),
    ];
    const access = [
      document("KubeAuthenticationConfig", { configuration: { jwt: [] } }),
      document("KubeAuthorizerConfig", { name: "rbac", type: "RBAC" }),
    ];
    for (const only of access) {
      await until(() => isHealthy(first));
      await first.apply(...apiServer, only);
      await until(() => !machine.view().isReady && machine.view().servingPods.length === 2);
      await first.apply(...apiServer, ...access);
    }
    await until(() => isHealthy(first));
  }));

Deno.test("Talos 1.14 renders no static pod without the aggregator's CA", () => {
  const patches = [{ cluster: { aggregatorCA: { $patch: "delete" } } }];
  return withControlPlanes({ talosVersion: "v1.14.1", patches }, async ({ first, until }) => {
    assert.deepEqual(await first.list("k8s", "StaticPods.kubernetes.talos.dev"), {});
    await first.apply();
    await until(() => isHealthy(first));
  });
});

Deno.test("a kubelet keeps its client certificate while any accepted CA has signed it", () =>
  withControlPlanes({}, async ({ first, cluster, until }) => {
    const [old, next] = [cluster, await createTestCluster()].map(({ bundle }) => bundle.certs.k8s);
    assert.ok(old && next);
    const ca = { crt: btoa(next.crt), key: btoa(next.key) };
    const { machine } = first;
    await until(() => isHealthy(first));
    const restart = until(() => machine.view().services.kubelet === "Stopping");
    await first.apply({ cluster: { ca, acceptedCAs: [{ crt: btoa(old.crt) }] } });
    await restart;
    await until(() => isHealthy(first));
    assert.equal(machine.disk.kubeletCa, old.crt);
    await first.apply({ cluster: { ca } });
    await until(() => machine.disk.kubeletCa === next.crt);
  }));

Deno.test("without a CNI a Node gets ready only once the user has installed one", () =>
  withControlPlanes(
    { patches: [{ cluster: { network: { cni: { name: "none" } } } }] },
    async ({ first, world, until }) => {
      await until(() =>
        world.nodes.list()[0]?.spec.staticPods?.filter((pod) => pod.isServing).length === 3
      );
      assert.equal(first.machine.view().isReady, false);
      world.objects.replaceAll([["DaemonSet/kube-system/cilium", {}]]);
      await until(() => isHealthy(first));
    },
  ));

Deno.test("HealthCheck runs with the caller's roles", () =>
  withControlPlanes({}, async ({ first }) => {
    const check = async (role: string, seconds: bigint) => {
      const client = createClient(ClusterService, await first.connect(role));
      return await Array.fromAsync(client.healthCheck({ waitTimeout: { seconds } }));
    };
    assert.match((await check("os:admin", 60n)).at(-1)?.message ?? "", /schedulable: OK$/);
    await assert.rejects(check("os:reader", 0n), /PermissionDenied desc = not authorized/);
  }));

Deno.test("HealthCheck without discovery needs the Kubernetes API or a list of nodes", () => {
  const patches = [{ cluster: { discovery: { enabled: false }, apiServer: { extraArgs } } }];
  return withControlPlanes({ patches }, async ({ first, world }) => {
    const client = createClient(ClusterService, await first.connect());
    const check = (clusterInfo = {}) => Array.fromAsync(client.healthCheck({ clusterInfo }));
    await assert.rejects(check(), /the Kubernetes API is unreachable/);
    const controlPlaneNodes = [...world.machines].map(({ address }) => address);
    await assert.rejects(
      check({ controlPlaneNodes: [...controlPlaneNodes, "192.0.2.99"] }),
      /192.0.2.99: service "etcd" is not healthy/,
    );
  });
});

Deno.test("machine.files are written only at boot", () =>
  withControlPlanes({}, async ({ first, until }) => {
    const file = { path: "/var/motd", content: "hello", op: "create", permissions: 0o644 };
    assert.deepEqual([...first.machine.files.keys()], ["/proc/cmdline"]);
    const { bootId } = first.machine;
    await first.apply({ machine: { files: [file] } });
    await until(() => first.machine.files.get(file.path) === file.content);
    assert.notEqual(first.machine.bootId, bootId);
  }));

Deno.test("EmulatedMachine.hangApi() leaves calls unanswered until the hang is cleared", () =>
  withControlPlanes({ bootstraps: false }, async ({ first }) => {
    const api = await first.api();
    for (const process of ["apid", "machined"] as const) {
      first.machine.hangApi(process);
      await assert.rejects(api.version({}, { timeoutMs: 300 }), { code: "deadlineExceeded" });
      first.machine.hangApi(undefined);
      assert.equal((await api.version({})).messages[0]?.version?.tag, "v1.12.11");
    }
  }));
