// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { GateState } from "../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterDnsStatus } from "../../resources/risk/independence.ts";
import { createWorld, reconcile } from "../rollout/disruption/testing_world.ts";
import { clusterDnsStatusController } from "./dns_status.ts";

const READY = { conditions: [{ type: "Ready", status: "True" }] };

/** A new cluster whose two replicas run on node `a`. */
function createCluster() {
  const world = Object.assign(createWorld(), {
    pods: [{ name: "one", node: "a", isReady: true }, { name: "two", node: "a", isReady: true }],
    otherNode: {} as Tree,
    scheduledOn: "b",
    evicted: [] as string[],
  });
  world.put(ClusterBootstrapStatus, "c", { createdAt: timestampFromMs(world.nowMs) });
  world.put(KubernetesStatus, "c", { nodes: [{ ready: true }, { ready: true }] });
  return world;
}

type World = ReturnType<typeof createCluster>;

function list({ pods, otherNode }: World, path: string): Tree[] {
  if (path.endsWith("/nodes")) {
    return [
      { metadata: { name: "a" }, status: READY },
      { metadata: { name: "b" }, status: READY, ...otherNode },
    ];
  }
  return pods.map(({ name, node, isReady }) => ({
    metadata: { name, uid: name, ownerReferences: [{ kind: "ReplicaSet" }] },
    spec: { nodeName: node },
    status: isReady ? READY : {},
  }));
}

/** Reconciles with a restarted controller each time, and returns the pod that is left to a user. */
async function settle(world: World): Promise<string> {
  let reported = "";
  for (let round = 0; round < 10; round++) {
    const controller = clusterDnsStatusController({
      clock: world.ports.clock,
      kubernetes: {
        list: (_target, path) =>
          world.hasApi
            ? Promise.resolve(list(world, path))
            : Promise.reject(new CodedError("unavailable", "No API")),
        evict(_target, { name }) {
          world.evicted.push(name);
          const next = { name: `${name}+`, node: world.scheduledOn, isReady: true };
          world.pods = world.pods.map((pod) => pod.name === name ? next : pod);
          return Promise.resolve({ kind: "evicted" });
        },
      },
    });
    const status = (await reconcile(world, controller, ClusterDnsStatus, "c"))?.spec;
    reported = status && !status.isSpreading ? status.pod : "";
  }
  return reported;
}

Deno.test("the CoreDNS replicas of a new cluster are spread once", async () => {
  const world = createCluster();
  deepStrictEqual([await settle(world), world.evicted], ["", ["two"]]);
  for (const pod of world.pods) pod.node = "a";
  deepStrictEqual([await settle(world), world.evicted], ["two+", ["two"]]);
  world.hasApi = false;
  strictEqual(await settle(world), "two+");
});

Deno.test("a scheduler that keeps choosing the same node gets three attempts", async () => {
  const world = Object.assign(createCluster(), { scheduledOn: "a" });
  deepStrictEqual([await settle(world), world.evicted.length], ["two+++", 3]);
});

Deno.test("the last ready CoreDNS replica is neither evicted nor named for deletion", async () => {
  const world = createCluster();
  for (const pod of world.pods) pod.isReady = pod.name === "two";
  deepStrictEqual([await settle(world), world.evicted], ["one", []]);
});

Deno.test("in an older, held or changing cluster, a shared node is only reported", async () => {
  const changes: ((world: World) => unknown)[] = [
    ({ put }) => put(ClusterBootstrapStatus, "c", { createdAt: undefined }),
    (world) => world.nowMs += 25 * 3_600_000,
    ({ put }) => put(ClusterMaintenance, "c", { pause: {} }),
    ({ put }) => put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" }),
    ({ put }) => put(ClusterMachineConfigStatus, "w", { gate: GateState.PENDING }),
    ({ drain }) => drain("w"),
  ];
  for (const change of changes) {
    const world = createCluster();
    change(world);
    deepStrictEqual([await settle(world), world.evicted], ["two", []], String(change));
  }
});

Deno.test("without a second replica or a second usable node, nothing is evicted or reported", async () => {
  const taints = [{ key: "node.kubernetes.io/not-ready", effect: "NoSchedule" }];
  const changes: ((world: World) => unknown)[] = [
    (world) => world.pods = [],
    (world) => world.pods.pop(),
    ({ put }) => put(KubernetesStatus, "c", { nodes: [{ ready: true }] }),
    (world) => world.otherNode = { spec: { taints } },
    (world) => world.otherNode = { spec: { unschedulable: true } },
    (world) => world.otherNode = { status: {} },
  ];
  for (const change of changes) {
    const world = createCluster();
    change(world);
    deepStrictEqual([await settle(world), world.evicted], ["", []], String(change));
  }
});

Deno.test("a chosen CoreDNS replica is evicted only if a fresh list still allows it", async () => {
  const changes: ((world: World) => unknown)[] = [
    (world) => world.hasApi = false,
    ({ pods }) => pods.forEach((pod) => pod.node = pod.name === "one" ? "b" : "a"),
    ({ pods }) => pods.forEach((pod) => pod.isReady = pod.name === "two"),
  ];
  for (const change of changes) {
    const world = createCluster();
    world.put(ClusterDnsStatus, "c", {
      sharedNode: "a",
      pod: "two",
      isSpreading: true,
      evicted: ["two"],
    });
    change(world);
    await settle(world);
    deepStrictEqual(world.evicted, [], String(change));
  }
});
