// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, ok } from "node:assert/strict";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { fullTest } from "../../support/full_tier.ts";
import { startWithSpares } from "../lifecycle/new_clusters.ts";
import { expectOutput } from "../rollouts/scenario.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const CILIUM = "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {}}";

Deno.test("the plan of a new cluster warns if nothing would serve its Services", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 1 });
  const create = "cluster create two --control-planes spare-1 --cni FILE --dry-run";
  doesNotMatch(await fixture.ctl(create, CILIUM), /kube-proxy/);
  const withoutProxy = `${create} --patch '{cluster: {proxy: {disabled: true}}}'`;
  match(await fixture.ctl(withoutProxy, CILIUM), /has no kube-proxy, and Cilium would not/);
});

const DNS_PODS = "/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app=kube-dns";
const DNS_DEPLOYMENTS =
  "/apis/apps/v1/namespaces/kube-system/deployments?labelSelector=k8s-app=kube-dns";

function startWithDnsStatus(): Promise<Fixture> {
  return startWithSpares(1, ({ site }) => {
    site.extraControllers = [...site.extraControllers, "kubernetes.ClusterDnsStatus"];
  });
}

function dnsPod(isReady: boolean) {
  const waiting = { reason: "ContainerCreating" };
  return {
    metadata: { name: "coredns-1", ownerReferences: [{ kind: "ReplicaSet" }] },
    spec: { nodeName: "spare-1" },
    status: {
      conditions: [{ type: "Ready", status: isReady ? "True" : "False" }],
      containerStatuses: [{ state: isReady ? { running: {} } : { waiting } }],
    },
  };
}

Deno.test("a new cluster is not called ready while no CoreDNS pod starts", async () => {
  await using fixture = await startWithDnsStatus();
  fixture.world.objects.set(DNS_PODS, [dnsPod(false)]);
  const create = "cluster create two --control-planes spare-1 --timeout 5m";
  const outage = /no CoreDNS pod is ready: coredns-1: ContainerCreating/;
  doesNotMatch(await expectOutput(fixture, create, outage, { outcome: "failed" }), /two is ready/);
  match(await fixture.ctl("explain two"), outage);
  match(await fixture.refused("cluster status two --wait --timeout 1m"), outage);
  fixture.commandTimeoutMinutes = 10;
  match(await fixture.refused("rollout status two"), outage);
  fixture.world.objects.set(DNS_PODS, []);
  fixture.world.objects.set(DNS_DEPLOYMENTS, [{ spec: { replicas: 2 } }]);
  await fixture.wait(1);
  match(await fixture.ctl("explain two"), /its Deployment has no pod/);
  fixture.world.objects.set(DNS_DEPLOYMENTS, []);
  await fixture.wait(1);
  doesNotMatch(await fixture.ctl("explain two"), /CoreDNS/);
});

fullTest("a new cluster is ready once a slow CoreDNS pod has started", async () => {
  await using fixture = await startWithDnsStatus();
  const { site, world } = fixture;
  let startsMs = Infinity;
  site.onStep.push(() => {
    const isReady = site.list(ClusterStatus).filter(({ spec }) => spec.ready).length === 2;
    if (isReady) startsMs = Math.min(startsMs, world.nowMs + 40_000);
    world.objects.set(DNS_PODS, [dnsPod(world.nowMs >= startsMs)]);
  });
  match(await fixture.ctl("cluster create two --control-planes spare-1"), /cluster two is ready/);
  ok(world.nowMs >= startsMs);
});
