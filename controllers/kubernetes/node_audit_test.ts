// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { readNode } from "../../adapters/kubernetes/objects.ts";
import { Secret } from "../../lib/base/redact.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterKubernetesNodes, KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { planNodeAudit } from "./node_audit.ts";

type Facts = Parameters<typeof planNodeAudit>[1];

const NAMES = ["known", "late"];

function seenWith(silentSinceMs: number | undefined): Facts["seen"] {
  const rest = { version: "", skipsAudit: false, silentSinceMs };
  return { nodes: NAMES.map((name) => ({ ...readNode({ metadata: { name } }), ...rest })) };
}

/** Audits two Nodes that have been silent for an hour. */
function listDeleted(facts: Partial<Facts>, own: string[] = []): readonly string[] {
  const plan = planNodeAudit(fakeResource(ClusterKubernetesNodes, "one", { nodes: own }), {
    cluster: fakeResource(Cluster, "one", {}),
    holds: {},
    current: undefined,
    machines: own.length,
    status: fakeResource(KubernetesStatus, "one", {
      nodes: NAMES.map((nodename) => ({ nodename })),
    }),
    seen: seenWith(0),
    target: { cluster: "one", endpoints: [], authority: { crt: "", key: new Secret("") } },
    nowMs: 3_600_000,
    ...facts,
  });
  return plan.kind === "write" && plan.action?.nodes || [];
}

Deno.test("a restored server deletes only the silent Nodes that it knows", () => {
  const restore = fakeResource(RestoreCheck, "one", { nodes: { known: ["known"] } });
  deepStrictEqual(listDeleted({ restore }), ["known"]);
});

Deno.test("a Node is deleted only if it is seen to be silent, and no machine can own it", () => {
  deepStrictEqual(listDeleted({}, ["known"]), ["late"]);
  deepStrictEqual(listDeleted({ machines: 1 }), []);
  deepStrictEqual(listDeleted({ seen: { error: "No answer" } }), []);
  deepStrictEqual(listDeleted({ seen: seenWith(undefined) }), []);
  deepStrictEqual(listDeleted({ seen: seenWith(3_500_000) }), []);
});
