// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import {
  readPlacementNode,
  readPlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import {
  budgetObject,
  nodeObject,
  podObject,
} from "../../../controllers/rollout/disruption/testing_pods.ts";
import { describeCanaryDrain } from "./canary_drain.ts";

Deno.test("the plan names the nodes that are not drained as a canary, and the pods that stay", () => {
  const cluster = {
    nodes: ["w", "x", "y"].map((name) => readPlacementNode(nodeObject(name))),
    pods: [podObject("web-1", "w"), podObject("web-2", "w"), podObject("single-1", "x")]
      .map(readPlacementPod),
    budgets: [budgetObject("web", 0)],
  };
  const describe = (...nodes: string[]) =>
    describeCanaryDrain(cluster, nodes.map((node) => ({ node, podSelector: undefined })));
  const drains = "Drains the canary before the change, if that is quick.";
  const blocker = "PodDisruptionBudget shop/web allows no eviction.";
  strictEqual(describe("y"), drains);
  strictEqual(describe("w"), `The canary is not drained before the change: ${blocker}`);
  strictEqual(
    describe("w", "x"),
    `${drains} Pods of Jobs, with volumes or without a second replica stay: ` +
      `ReplicaSet shop/single. It is not drained if it is w: ${blocker}`,
  );
});
