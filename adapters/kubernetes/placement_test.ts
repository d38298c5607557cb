// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { Tree } from "./objects.ts";
import { readPlacementObjects } from "./cluster_objects.ts";
import { blockerOf } from "./placement.ts";
import { strandedByDrain } from "./room.ts";
import { amountOf, readPlacementNode, readPlacementPod } from "./placement_objects.ts";

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";

function node(name: string, spec: Tree = {}): Tree {
  return {
    metadata: { name, labels: { "disk": "ssd", "kubernetes.io/hostname": name } },
    spec,
    status: {
      allocatable: { cpu: "2", memory: "1Gi", pods: "3" },
      conditions: [{ type: "Ready", status: "True" }],
    },
  };
}

function pod(name: string, spec: Tree = {}): Tree {
  return { metadata: { namespace: "ns", name, uid: name, labels: { app: "web" } }, spec };
}

const asking = (requests: Tree, more: Tree = {}): Tree => ({ resources: { requests }, ...more });
const needing = (requests: Tree): Tree => ({ containers: [asking(requests)] });
const onPort = (port: Tree): Tree => ({ containers: [{ ports: [{ hostPort: 80, ...port }] }] });
const selecting = (...matchExpressions: Tree[]): Tree => ({
  affinity: { nodeAffinity: { [REQUIRED]: { nodeSelectorTerms: [{ matchExpressions }] } } },
});
const avoiding = (topologyKey: string): Tree => ({
  affinity: {
    podAntiAffinity: {
      [REQUIRED]: [{ topologyKey, labelSelector: { matchLabels: { app: "web" } } }],
    },
  },
});

function kindOf(spec: Tree, others: readonly Tree[] = [], taints: readonly Tree[] = []): string {
  return blockerOf(
    readPlacementPod(pod("a", spec)),
    readPlacementNode(node("one", { taints })),
    others.map((each) => readPlacementPod(pod("other", each))),
  )?.kind ?? "fits";
}

Deno.test("quantities are read in every notation", () => {
  deepStrictEqual(
    ["500m", "1.5", 2, "1k", "1Ki", "1e3", "1E", "100000000n", "1GB", ""].map(amountOf),
    [500, 1_500, 2_000, 1e6, 1_024_000, 1e6, 1e21, 100, undefined, undefined],
  );
});

Deno.test("a taint keeps away the pods that do not tolerate it", () => {
  const taint = { key: "gpu", value: "a", effect: "NoSchedule" };
  const cases: readonly (readonly [Tree, Tree, string])[] = [
    [taint, { key: "other", operator: "Exists" }, "taint"],
    [taint, { key: "gpu", value: "b" }, "taint"],
    [taint, { key: "gpu", value: "a", effect: "NoExecute" }, "taint"],
    [taint, { key: "gpu", value: "a" }, "fits"],
    [taint, { operator: "Exists" }, "fits"],
    [{ ...taint, effect: "PreferNoSchedule" }, { key: "other" }, "fits"],
    [{ ...taint, key: "node.kubernetes.io/unschedulable" }, { key: "other" }, "fits"],
  ];
  for (const [own, toleration, expected] of cases) {
    strictEqual(kindOf({ tolerations: [toleration] }, [], [own]), expected);
  }
});

Deno.test("selectors, requests, host ports and anti-affinity are blockers", () => {
  const sidecar = asking({ cpu: "1" }, { restartPolicy: "Always" });
  const cases: readonly (readonly [Tree, readonly Tree[], string])[] = [
    [{ nodeSelector: { disk: "hdd" } }, [], "selector"],
    [{ nodeSelector: { disk: "ssd" } }, [], "fits"],
    [selecting({ key: "disk", operator: "DoesNotExist" }), [], "selector"],
    [needing({ memory: "600Mi" }), [needing({ memory: "424Mi" })], "fits"],
    [needing({ memory: "600Mi" }), [needing({ memory: "425Mi" })], "resources"],
    [needing({ cpu: "0" }), [needing({ cpu: "3" })], "fits"],
    [needing({ "example.org/gpu": "1" }), [], "resources"],
    [{ ...needing({ cpu: "1.5" }), initContainers: [asking({ cpu: "2" })] }, [], "fits"],
    [{ ...needing({ cpu: "1.5" }), initContainers: [sidecar] }, [], "resources"],
    [{ initContainers: [sidecar, asking({ cpu: "1.5" })] }, [], "resources"],
    [{}, [{}, {}, {}], "resources"],
    [onPort({}), [onPort({ hostIP: "10.0.0.1" })], "hostPort"],
    [onPort({}), [onPort({ protocol: "UDP" })], "fits"],
    [avoiding("kubernetes.io/hostname"), [{}], "antiAffinity"],
    [{}, [avoiding("kubernetes.io/hostname")], "antiAffinity"],
  ];
  for (const [spec, others, expected] of cases) {
    strictEqual(kindOf(spec, others), expected, JSON.stringify(spec));
  }
});

Deno.test("a constraint that is not evaluated is no blocker", () => {
  strictEqual(kindOf(selecting({ key: "cores", operator: "Gt", values: ["4"] })), "fits");
  strictEqual(kindOf(avoiding("zone"), [{}]), "fits");
  strictEqual(readPlacementPod(pod("a", avoiding("zone"))).hasUnknownConstraints, true);
});

Deno.test("a drain strands the pods with local volumes, and those beyond the free room", async () => {
  const nodeSelectorTerms = [{
    matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["one"] }],
  }];
  const objects: Record<string, Tree[]> = {
    "/api/v1/nodes": [node("one"), node("two"), node("cordoned", { unschedulable: true })],
    "/api/v1/pods": [
      pod("db", { nodeName: "one", volumes: [{ persistentVolumeClaim: { claimName: "data" } }] }),
      pod("large", { nodeName: "one", ...needing({ memory: "600Mi" }) }),
      pod("small", { nodeName: "one", ...needing({ memory: "500Mi" }) }),
      {
        ...pod("done", { nodeName: "two", ...needing({ memory: "1Gi" }) }),
        status: { phase: "Succeeded" },
      },
    ],
    "/api/v1/persistentvolumes": [{
      spec: {
        claimRef: { namespace: "ns", name: "data" },
        nodeAffinity: { required: { nodeSelectorTerms } },
      },
    }],
  };
  const placement = await readPlacementObjects((path) => Promise.resolve(objects[path] ?? []));
  deepStrictEqual(strandedByDrain(placement, "one").map(({ name }) => name), ["db", "small"]);
});
