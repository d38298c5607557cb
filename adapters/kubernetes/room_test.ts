// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, notStrictEqual, strictEqual } from "node:assert/strict";
import { PODS } from "./cluster_objects.ts";
import { reducePage } from "./collections.ts";
import type { Tree } from "./objects.ts";
import { readPlacementNode, readPlacementPod } from "./placement_objects.ts";
import { capacityFor, findFreeRoom, listBlockersElsewhere } from "./room.ts";

const NODES = [["a", "4", "ssd"], ["b", "2", "hdd"], ["c", "1", "hdd"]].map(([name, cpu, disk]) =>
  readPlacementNode({
    metadata: { name, labels: { disk } },
    status: { allocatable: { cpu, pods: "110" }, conditions: [{ type: "Ready", status: "True" }] },
  })
);

function objectOf(nodeName: string, cpu: string, disk?: string): Tree {
  const containers = [{ resources: { requests: { cpu } } }];
  return { spec: { nodeName, containers, nodeSelector: disk && { disk } } };
}

function podOn(...args: Parameters<typeof objectOf>) {
  return readPlacementPod(objectOf(...args));
}

Deno.test("pods that differ only in size, selector or node get their own answers", () => {
  const pods = [podOn("a", "1"), podOn("a", "2"), podOn("a", "1", "ssd"), podOn("b", "1", "ssd")];
  deepStrictEqual(pods.map((pod) => capacityFor(pod, NODES)), [7, 3, 4, 4]);
  deepStrictEqual(pods.map((pod) => listBlockersElsewhere(pod, NODES)), [
    [undefined],
    [undefined, "resources"],
    ["selector"],
    [undefined, "selector"],
  ]);
});

Deno.test("each series of reservations begins with the free room", () => {
  const pod = podOn("a", "1");
  const begin = findFreeRoom({ nodes: NODES, pods: [pod, podOn("b", "1")] });
  for (const reserve of [begin(), begin()]) {
    deepStrictEqual([pod, pod, pod].map(reserve), [true, true, false]);
  }
});

Deno.test("listed pods share only the fields that are equal", () => {
  const objects = [objectOf("a", "1"), objectOf("b", "1", "ssd"), objectOf("b", "2", "ssd")];
  const pods = reducePage(PODS, objects);
  deepStrictEqual(pods, objects.map(PODS.read));
  strictEqual(pods[0]?.requests, pods[1]?.requests);
  notStrictEqual(pods[1]?.requests, pods[2]?.requests);
});
