// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource, startHarness } from "../../lib/cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterEndpoint, LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { loadBalancerConfigController, planLoadBalancerConfig } from "./load_balancer_config.ts";

const ADDRESSES = { address: "fdae::1", firstPort: 10_000, lastPort: 10_002 };
const CLUSTER = fakeResource(Cluster, "c", {});
const NOTHING = { endpoint: undefined, balancers: [], machines: [] };

/** The balancers of other clusters. */
function taken(...ports: readonly number[]) {
  return ports.map((port) =>
    fakeResource(LoadBalancerConfig, `other-${port}`, { bindPort: String(port) })
  );
}

Deno.test("planLoadBalancerConfig() takes the lowest free port and names the control planes", () => {
  const endpoint = fakeResource(ClusterEndpoint, "c", {
    managementAddresses: ["fdae::2", "fdae::3"],
  });
  const facts = { ...NOTHING, endpoint, balancers: taken(10_000) };
  const plan = planLoadBalancerConfig(CLUSTER, facts, ADDRESSES);
  deepStrictEqual(plan, {
    kind: "write",
    spec: {
      bindPort: "10001",
      siderolinkEndpoint: "https://[fdae::1]:10001",
      endpoints: ["[fdae::2]:6443", "[fdae::3]:6443"],
    },
  });
});

Deno.test("planLoadBalancerConfig() keeps the port, though it may be outside a changed range", () => {
  const current = fakeResource(LoadBalancerConfig, "c", { bindPort: "9000" });
  const plan = planLoadBalancerConfig(CLUSTER, { ...NOTHING, balancers: [current] }, ADDRESSES);
  strictEqual(plan.kind === "write" && plan.spec.bindPort, "9000");
});

Deno.test("planLoadBalancerConfig() takes the port of an endpoint in the tunnel, if it is free", () => {
  const portOf = (endpoint: string) => {
    const annotations = { [SETTINGS.endpoint.key]: endpoint };
    const cluster = { ...CLUSTER, metadata: { ...CLUSTER.metadata, annotations } };
    const facts = { ...NOTHING, balancers: taken(10_001) };
    const plan = planLoadBalancerConfig(cluster, facts, ADDRESSES);
    return plan.kind === "write" && plan.spec.bindPort;
  };
  strictEqual(portOf("https://[fdae::1]:10002"), "10002");
  for (const other of ["[fdae::1]:10001", "[fdae::1]:10003", "[fdae::2]:10002"]) {
    strictEqual(portOf(`https://${other}`), "10000");
  }
});

Deno.test("planLoadBalancerConfig() waits when all ports are taken", () => {
  const balancers = taken(10_000, 10_001, 10_002);
  strictEqual(planLoadBalancerConfig(CLUSTER, { ...NOTHING, balancers }, ADDRESSES).kind, "wait");
});

Deno.test("cluster.LoadBalancerConfigController gives no port twice", async () => {
  await using harness = startHarness(loadBalancerConfigController(ADDRESSES));
  await Promise.all(["a", "b", "c"].map((id) => harness.create(Cluster, id, {})));
  for (const id of ["a", "b", "c"]) await harness.eventually(LoadBalancerConfig, id, () => {});
  const ports = (await harness.list(LoadBalancerConfig)).map(({ spec }) => spec.bindPort);
  deepStrictEqual(ports.sort(), ["10000", "10001", "10002"]);

  // A port that became free is used again.
  await harness.teardown(Cluster, "b");
  await harness.eventuallyGone(LoadBalancerConfig, "b");
  await harness.create(Cluster, "d", {});
  await harness.eventually(LoadBalancerConfig, "d", () => {});
});

Deno.test("planLoadBalancerConfig() begins its search at the start port", () => {
  const plan = planLoadBalancerConfig(CLUSTER, NOTHING, {
    ...ADDRESSES,
    startPort: ADDRESSES.lastPort,
  });
  strictEqual(plan.kind === "write" && plan.spec.bindPort, String(ADDRESSES.lastPort));
});
