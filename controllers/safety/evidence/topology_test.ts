// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import {
  readPlacementNode,
  readPlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import { findLostTopologies } from "./topology.ts";

const ZONE = "topology.kubernetes.io/zone";
const TERM = { topologyKey: ZONE, labelSelector: { matchLabels: { app: "web" } } };

function apart(term: Tree = TERM): Tree {
  return {
    affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } },
  };
}

function spread(fields: Tree = {}): Tree {
  return {
    topologySpreadConstraints: [{ ...TERM, whenUnsatisfiable: "DoNotSchedule", ...fields }],
  };
}

/** Each letter is the zone of a node, and `-` is none. Two replicas run on the first two. */
function messagesOf(spec: Tree, before: string, after: string): string[] {
  const nodesOf = (zones: string) =>
    [...zones].map((zone, at) =>
      readPlacementNode({
        metadata: { name: `n${at}`, labels: zone === "-" ? {} : { [ZONE]: zone } },
      })
    );
  const ownerReferences = [{ kind: "StatefulSet", name: "web", controller: true }];
  const pods = [0, 1].map((at) =>
    readPlacementPod({
      metadata: { namespace: "shop", name: `web-${at}`, labels: { app: "web" }, ownerReferences },
      spec: { ...spec, nodeName: `n${at}` },
    })
  );
  return findLostTopologies({ nodes: nodesOf(before), pods }, nodesOf(after))
    .map(({ message, nodes }) => `${nodes}: ${message}`);
}

Deno.test("a workload is named if a change leaves too few values of its topology key", () => {
  const lacksOne =
    `n1: StatefulSet shop/web needs 2 values of the node label ${ZONE}, and its nodes have 1`;
  deepStrictEqual(messagesOf(apart(), "ab", "aa"), [lacksOne]);
  deepStrictEqual(messagesOf(spread({ minDomains: 2 }), "ab", "aa"), [lacksOne]);
  deepStrictEqual(messagesOf(spread(), "ab", "--"), [
    `n0,n1: StatefulSet shop/web needs 1 value of the node label ${ZONE}, and its nodes have 0`,
  ]);
});

Deno.test("a renamed or spare value, an old lack and a preference raise no warning", () => {
  const cases = [
    [apart(), "ab", "ac"],
    [apart(), "abc", "abb"],
    [apart(), "aa", "bb"],
    [apart(), "ab", "a-"],
    [apart({ ...TERM, labelSelector: { matchLabels: { app: "db" } } }), "ab", "aa"],
    [spread(), "ab", "aa"],
    [spread({ whenUnsatisfiable: "ScheduleAnyway" }), "ab", "--"],
  ] as const;
  deepStrictEqual(cases.flatMap(([spec, before, after]) => messagesOf(spec, before, after)), []);
});
