// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type {
  PlacementNode,
  PlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import { findMisfits } from "./misfits.ts";

function nodeOf(name: string, memory: number): PlacementNode {
  const allocatable = { memory };
  return { name, taints: [], capacity: allocatable, allocatable } as unknown as PlacementNode;
}

function replicaOn(node: string, index: number): PlacementPod {
  return {
    ...{ node, uid: String(index), workload: "Deployment shop/web", revision: "shop/web/1" },
    ...{ owners: ["ReplicaSet"], requests: { memory: 10 } },
    ...{ tolerations: [], selectors: [], volumes: [], hostPorts: [], avoids: [] },
  } as unknown as PlacementPod;
}

Deno.test("a replica that its smaller node rejects takes the room on another node", () => {
  const messagesOf = (places: string[], memory: number): string[] =>
    findMisfits(
      { nodes: [nodeOf("a", 100), nodeOf("b", 100)], pods: places.map(replicaOn) },
      [nodeOf("a", memory), nodeOf("b", memory)],
    ).map(({ message }) => message);
  const stalls = "Deployment shop/web has no room for the additional pod of a rolling update " +
    "(insufficient memory)";
  for (const places of [["a", "b"], ["b", "b"]]) {
    deepStrictEqual([messagesOf(places, 18), messagesOf(places, 20)], [[stalls], []]);
  }
  deepStrictEqual(messagesOf(["b", "b", "b"], 20), []);
  deepStrictEqual(messagesOf(["b", "b", "b", "b"], 20), [stalls]);
});
