// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Clusters without Flannel: one whose CNI has the objects of Cilium and runs no program, and one without a CNI.

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { valueAt } from "../../adapters/kubernetes/objects.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../proto/gen/omni/specs_pb.ts";
import { cniGroupIdOf, KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ctl, within } from "../support/server_process.ts";
import { CLUSTER, DEADLINE_MS, has, servesApi, startEmptyCluster } from "./empty_cluster.ts";

function cilium(replacesKubeProxy: boolean): string {
  return `{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config, namespace: kube-system},
  data: {mtu: "1500", kube-proxy-replacement: "${replacesKubeProxy}"}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: cilium, namespace: kube-system},
  spec: {template: {spec: {containers: [{name: agent, env: [
    {name: KUBERNETES_SERVICE_HOST, value: localhost}, {name: KUBERNETES_SERVICE_PORT, value: "7445"}]}]}}}}`;
}

function rule(protocol: string, ports: string): string {
  return `{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: a,
    portSelector: {protocol: ${protocol}, ports: [${ports}]}, ingress: [{subnet: 192.0.2.7/32}]}`;
}

Deno.test("plans and holds follow the network that a cluster has", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  const { server } = site;
  const file = cleanup.adopt(await Deno.makeTempFile(), Deno.remove);
  const plan = async (text: string, ...args: string[]): Promise<string> => {
    await Deno.writeTextFile(file, text);
    return (await ctl(server, ...args, file, "--dry-run"))[1];
  };
  const planPatch = (text: string) =>
    plan(text, "patch", "create", "a", "-c", CLUSTER, "--set=workers", "-f");
  const planCni = (text: string) => plan(text, "cluster", "set", CLUSTER, "--cni");
  const writeCni = (data: string) =>
    putResource(server.state, KubernetesManifestGroup, {
      id: cniGroupIdOf(CLUSTER),
      labels: { [LABEL_CLUSTER]: CLUSTER },
      spec: { data, mode: Mode.FULL },
    });
  await site.patch("500-cni", "cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}");
  await writeCni(cilium(true));
  for (const set of ["control-planes", "workers", "workers"] as const) await site.add(set);
  strictEqual((await ctl(server, "cluster", "status", CLUSTER, "--wait", "--timeout", "3m"))[0], 0);
  const [cluster] = site.world.clusters().values();
  ok(cluster);
  const objects = cluster.objects.all;

  await t.step("a firewall closes the tunnel, but no NodePort", async () => {
    match(await planPatch(rule("udp", "8472")), /\[unacknowledged\].*blocks 8472\/udp/);
    const nodePorts = await planPatch(rule("tcp", "30000-32767"));
    match(nodePorts, /The firewall has no effect on NodePorts: Cilium/);
    doesNotMatch(nodePorts, /unacknowledged|Not checked/);
  });

  await t.step("a default deny is predicted", async () => {
    const sysctl = "machine: {sysctls: {net.core.somaxconn: '2048'}}";
    doesNotMatch(await planPatch(sysctl), /unacknowledged/);
    objects.set("NetworkPolicy/kube-system/deny", {
      metadata: { namespace: "kube-system", name: "deny" },
      spec: { podSelector: {}, policyTypes: ["Ingress"] },
    });
    match(await planPatch(sysctl), /\[unacknowledged\].*NetworkPolicy deny .*#network-policies/);
    objects.delete("NetworkPolicy/kube-system/deny");
  });

  await t.step("manifests that serve no Services are held, also without a plan", async () => {
    match(await planCni(cilium(false)), /\[unacknowledged\].*has no kube-proxy/);
    match(await planCni(cilium(true).replaceAll("cilium", "other")), /Not checked: the CNI's/);
    await writeCni(cilium(false));
    await within(
      DEADLINE_MS,
      "the risk is named",
      async () => (await ctl(server, "explain", "cluster", CLUSTER))[1].includes("no kube-proxy"),
    );
    const config = objects.get("ConfigMap/kube-system/cilium-config");
    strictEqual(valueAt(config, "data", "kube-proxy-replacement"), "true");
  });

  await t.step("the firewall of an unknown CNI is not checked", async () => {
    objects.delete("ConfigMap/kube-system/cilium-config");
    match(await planPatch(rule("udp", "8472")), /Not checked: whether the firewall admits/);
  });
});

Deno.test("in a cluster without a CNI a bad patch stops and a good patch passes", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startEmptyCluster(cleanup);
  await site.patch("100-no-cni", "cluster: {network: {cni: {name: none}}}\n");
  const plane = await site.add("control-planes");
  const workers = [await site.add("workers"), await site.add("workers")];
  await site.settled(() =>
    servesApi(plane) && workers.every((worker) => worker.view().stage === "running")
  );
  const reached = new Set<string>();
  for (const each of workers) each.onChange(() => has("too-many")(each) && reached.add(each.uuid));
  await site.patch(
    "500-kubelet",
    "machine: {kubelet: {extraArgs: {max-pods: too-many}}}\n",
    "workers",
  );
  await site.rolledBack("workers", /kubelet/);
  await site.patch("500-kubelet", "machine: {kubelet: {extraArgs: {max-pods: '99'}}}\n", "workers");
  await site.settled(() => workers.every(has("max-pods")));
  strictEqual(reached.size, 1);
  strictEqual(workers.some((worker) => worker.view().isReady), false);
});
