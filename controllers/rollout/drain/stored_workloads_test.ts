// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { hash } from "node:crypto";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import {
  type ClusterDrainStatusSpec,
  ClusterDrainStatusSpecSchema as Schema,
  NodeDrain_State as State,
  RolloutWorkloadsSchema,
  TrackedWorkloadSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { planDrains } from "./cluster_plan.ts";
import { readClusterPods } from "./replicas.ts";
import { pack, unpack } from "./stored_workloads.ts";

const NOW = Date.UTC(2026, 0, 1);
const NODES = Array.from({ length: 100 }, (_, at) => `node-${at}`);
const READY = { conditions: [{ type: "Ready", status: "True" }] };

/** Deployments with one replica on each of two nodes. */
function podsOf(apps: number): Tree[] {
  return Array.from({ length: 2 * apps }, (_, at) => {
    const app = Math.floor(at / 2);
    const template = hash("sha1", `${app}`).slice(0, 10);
    return {
      metadata: {
        namespace: `team-${app % 40}`,
        uid: `${at}`,
        labels: { "pod-template-hash": template },
        ownerReferences: [{ kind: "ReplicaSet", name: `app-${app}-${template}`, controller: true }],
      },
      spec: { nodeName: NODES[at % NODES.length] },
      status: { phase: "Running", ...READY },
    };
  });
}

/** The bytes of the status after one pass for a node. */
async function plan(
  node: string,
  pods: Tree[],
  pending: readonly string[],
  stored?: ClusterDrainStatusSpec,
): Promise<Uint8Array> {
  const nodes = NODES.map((name) => ({ metadata: { name }, status: READY }));
  const objects: Record<string, Tree[]> = { "/api/v1/nodes": nodes, "/api/v1/pods": pods };
  const keys = ["patch"];
  const request = { machine: node, node, id: node, session: "", keys, podSelector: undefined };
  const { spec } = planDrains({
    stored,
    requests: [{ ...request, kind: "inPlace", stage: "draining" }],
    rollouts: [{ keys, changed: new Map(), pending: new Set(pending) }],
    cluster: await readClusterPods((path) => Promise.resolve(objects[path] ?? [])),
    exempt: [],
    standbys: [],
    waitsForReplicas: true,
    attempts: { patchAttempt: 0, upgradeAttempt: "", drainAttempt: 0 },
    failedNodes: [],
    isFixWaiting: false,
    nowMs: NOW,
  });
  return toBinary(Schema, spec);
}

Deno.test("the status of 1,000 workloads is small, and still protects each of them", async () => {
  const pods = podsOf(1_000);
  const bytes = await plan("node-0", pods, NODES);
  // At this size, etcd's 1.5 MB hold 60,000.
  ok(bytes.length < 25_000, `${bytes.length} bytes`);
  const stateWith = async (present: Tree[]) =>
    fromBinary(Schema, await plan("node-2", present, NODES, fromBinary(Schema, bytes))).drains[0]
      ?.state;
  strictEqual(await stateWith(pods), State.ALLOWED);
  strictEqual(await stateWith(pods.toSpliced(3, 1)), State.WAITING);
});

Deno.test("the drain of one node records only the workloads of that node", async () => {
  const { rollouts } = fromBinary(Schema, await plan("node-0", podsOf(100), []));
  deepStrictEqual([...unpack(rollouts[0]).keys()], [
    "Deployment team-0/app-0",
    "Deployment team-10/app-50",
  ]);
});

Deno.test("packed records are read back as changed, and a failure needs no unpacking", () => {
  const records = new Map(
    Array.from(
      { length: 300 },
      (_, at) => [`${at}`, create(TrackedWorkloadSchema, { name: `${at}` })],
    ),
  );
  let stored = create(RolloutWorkloadsSchema);
  const store = (): string[] => {
    stored = create(RolloutWorkloadsSchema, pack(records, stored));
    deepStrictEqual(unpack(stored), records);
    return stored.workloads.map(({ name }) => name);
  };
  deepStrictEqual(store(), []);
  records.set("1", create(TrackedWorkloadSchema, { name: "1", isVerified: true }));
  records.set("2", create(TrackedWorkloadSchema, { name: "2", failure: { message: "crash" } }));
  deepStrictEqual(store(), ["1", "2"]);
  records.delete("3");
  deepStrictEqual([store(), store()], [["2"], ["2"]]);
});
