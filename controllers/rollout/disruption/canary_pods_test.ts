// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { readPlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import { listEvictable, planCanaryPods, readClusterPods } from "./canary_pods.ts";
import { budgetObject, nodeObject, type PodFields, podObject } from "./testing_pods.ts";

const WEB = [podObject("web-1", "w"), podObject("web-2", "x")];
const CLAIM = { volumes: [{ persistentVolumeClaim: { claimName: "data" } }] };

async function plan(objects: Readonly<Record<string, object[]>>, selector?: string) {
  const lists: typeof objects = { nodes: [nodeObject("w"), nodeObject("x")], ...objects };
  const cluster = await readClusterPods((path) =>
    Promise.resolve((lists[path.replace(/.*\//, "")] ?? []).map((each) => ({ ...each })))
  );
  const { blocker = "", evicted, kept } = planCanaryPods(cluster, "w", selector);
  return { blocker, evicted: evicted.map(({ name }) => name), kept: kept.map(({ name }) => name) };
}

Deno.test("a canary loses only the replicas that can leave without harm", async () => {
  const pair = (name: string, fields: PodFields) =>
    ["w", "x"].map((node, at) => podObject(`${name}-${at + 1}`, node, fields));
  const pods = [
    ...WEB,
    podObject("single-1", "w"),
    podObject("last-1", "w"),
    podObject("last-2", "x", { isReady: false }),
    podObject("bare-1", "w", { kind: "" }),
    ...pair("job", { kind: "Job" }),
    ...pair("agent", { kind: "DaemonSet" }),
    ...pair("db", { kind: "StatefulSet", spec: CLAIM }),
    ...pair("osd", { labels: { app: "rook-ceph-osd" } }),
  ];
  deepStrictEqual(await plan({ pods }), {
    blocker: "",
    evicted: ["web-1"],
    kept: ["single-1", "last-1", "bare-1", "job-1", "db-1", "osd-1"],
  });
  deepStrictEqual((await plan({ pods }, "app!=web")).evicted, []);
});

Deno.test("a canary is not drained if its pods have no other place, or must not leave", async () => {
  const big = { containers: [{ resources: { requests: { cpu: "3" } } }] };
  const terms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: ["w"] }] }];
  const local = {
    spec: {
      claimRef: { namespace: "shop", name: "data" },
      nodeAffinity: { required: { nodeSelectorTerms: terms } },
    },
  };
  const cases: readonly (readonly [Record<string, object[]>, RegExp])[] = [
    [{ nodes: [nodeObject("w")] }, /no other node$/],
    [{ nodes: [nodeObject("x")] }, /has no Node/],
    [{ nodes: [nodeObject("w"), nodeObject("x", true)], pods: WEB }, /capacity for .*shop\/web/],
    [
      { pods: [podObject("web-1", "w", { spec: big }), podObject("web-2", "x", { spec: big })] },
      /capacity for .*shop\/web/,
    ],
    [
      { pods: [podObject("db-1", "w", { spec: CLAIM })], persistentvolumes: [local] },
      /local volumes bind .*shop\/db/,
    ],
    [{ pods: WEB, poddisruptionbudgets: [budgetObject("web", 0)] }, /Budget shop\/web allows no/],
    [{ pods: WEB, poddisruptionbudgets: [budgetObject("web", 1), budgetObject("db", 0)] }, /^$/],
  ];
  for (const [objects, expected] of cases) match((await plan(objects)).blocker, expected);
});

Deno.test("the last ready pod of a workload waits for a ready one elsewhere", () => {
  const own = ["web-1", "web-2"].map((name) => readPlacementPod(podObject(name, "w")));
  const count = (isReady: boolean) =>
    listEvictable(own, [...own, readPlacementPod(podObject("web-3", "x", { isReady }))]).length;
  strictEqual(count(false), 1);
  strictEqual(count(true), 2);
});
