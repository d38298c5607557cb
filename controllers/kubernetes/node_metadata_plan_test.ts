// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  MachineDisruptionSpec_Step as Step,
  MachineDisruptionSpecSchema,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { NodeMetadataStatusSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import { isRestrictedLabel } from "../../talos/config/node_metadata.ts";
import { type NodeMetadataFacts, planNodeMetadata } from "./node_metadata_plan.ts";

const OTHER = { key: "other", effect: "NoExecute", timeAdded: "2026-01-01T00:00:00Z" };
const TAINT = { key: "dedicated", value: "db", effect: "NoExecute" };
const START: NodeMetadataFacts = {
  wanted: { labels: {}, taints: [] },
  unplanned: [],
  setsLabels: true,
  node: { name: "w", resourceVersion: "1", labels: { other: "x" }, taints: [OTHER] },
  owned: create(NodeMetadataStatusSpecSchema),
  acceptance: { cluster: "c", acknowledged: [] },
  disruption: undefined,
  writeBlocker: undefined,
  drainBlocker: undefined,
  nowMs: 1,
};

/** Repeats the plan until it rests. The write that follows a call is always lost. */
function settle(facts: NodeMetadataFacts): NodeMetadataFacts & { readonly waiting: string } {
  const { spec, action, waiting, retryAfterMs } = planNodeMetadata(facts);
  if (action !== undefined) {
    const labels = Object.entries({ ...facts.node.labels, ...action.labels }).filter(([, value]) =>
      value !== null
    );
    return settle({ ...facts, node: { ...action, labels: Object.fromEntries(labels) } });
  }
  const next = { ...facts, owned: create(NodeMetadataStatusSpecSchema, spec) };
  return retryAfterMs === 0 ? settle(next) : { ...next, waiting: JSON.stringify(waiting ?? "") };
}

Deno.test("the server sets, changes and removes only its own labels and taints", () => {
  let facts = START;
  for (const taint of [TAINT, { ...TAINT, value: "" }, { ...TAINT, effect: "NoSchedule" }]) {
    facts = settle({ ...facts, wanted: { labels: { role: taint.value }, taints: [taint] } });
    deepStrictEqual(facts.node.labels, { other: "x", role: taint.value });
    deepStrictEqual(facts.node.taints, [OTHER, taint]);
  }
  const writeBlocker = RolloutReason.ClusterPaused(undefined, "");
  deepStrictEqual(settle({ ...facts, wanted: START.wanted, writeBlocker }).node, facts.node);
  const wanted = { labels: { other: "y" }, taints: [{ ...TAINT, key: "other" }] };
  const { node, owned, waiting } = settle({ ...facts, wanted });
  deepStrictEqual([node, owned], [START.node, START.owned]);
  match(waiting, /NodeMetadataConflict/);
});

Deno.test("a taint that no plan has shown waits for an acknowledgement and a drain", () => {
  const held = settle({ ...START, wanted: { labels: {}, taints: [TAINT] }, unplanned: [TAINT] });
  deepStrictEqual([held.node, held.owned.disruptionTicket], [START.node, ""]);
  const [, id = ""] = /rollout approve ([\w-]+)/.exec(held.waiting) ?? [];
  const accepted = { ...held, acceptance: { ...START.acceptance, acknowledged: [id] } };
  const drainBlocker = RolloutReason.ClusterPaused(undefined, "");
  strictEqual(settle({ ...accepted, drainBlocker }).owned.disruptionTicket, "");
  const draining = settle(accepted);
  deepStrictEqual(draining.node, START.node);
  ok(draining.owned.disruptionTicket);
  const disruption = create(MachineDisruptionSpecSchema, {
    step: Step.READY,
    tickets: [draining.owned.disruptionTicket],
  });
  const done = settle({ ...draining, disruption });
  deepStrictEqual([done.node.taints, done.owned.disruptionTicket], [[OTHER, TAINT], ""]);
  strictEqual(settle({ ...held, node: done.node }).waiting, '""');
});

Deno.test("a kubelet may set only some labels of the Kubernetes domains", () => {
  const restricted = [
    "node-role.kubernetes.io/a",
    "x.node-restriction.kubernetes.io/a",
    "k8s.io/a",
    "topology.kubernetes.io/rack",
  ];
  const free = [
    "kubernetes.io",
    "x-k8s.io/a",
    "feature.node.kubernetes.io/a",
    "topology.kubernetes.io/zone",
  ];
  deepStrictEqual([...restricted, ...free].filter(isRestrictedLabel), restricted);
});

Deno.test("a server upgrade alone adds no label to a Node", () => {
  const wanted = { labels: { role: "db" }, taints: [] };
  deepStrictEqual(settle({ ...START, wanted, setsLabels: false }).node, START.node);
});
