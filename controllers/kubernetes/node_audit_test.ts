// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { readNode } from "../../adapters/kubernetes/objects.ts";
import { Secret } from "../../lib/base/redact.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterKubernetesNodes, KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { planNodeAudit } from "./node_audit.ts";

Deno.test("a restored server deletes only the silent Nodes that it knows", () => {
  const names = ["known", "late"];
  const nodes = names.map((name) => ({
    ...readNode({ metadata: { name } }),
    version: "",
    skipsAudit: false,
    silentSinceMs: 0,
  }));
  const plan = planNodeAudit(fakeResource(ClusterKubernetesNodes, "one", {}), {
    cluster: fakeResource(Cluster, "one", {}),
    holds: {},
    current: undefined,
    machines: 0,
    status: fakeResource(KubernetesStatus, "one", {
      nodes: names.map((nodename) => ({ nodename })),
    }),
    restore: fakeResource(RestoreCheck, "one", { nodes: { known: ["known"] } }),
    seen: { nodes },
    target: { cluster: "one", endpoints: [], authority: { crt: "", key: new Secret("") } },
    nowMs: 3_600_000,
  });
  deepStrictEqual(plan.kind === "write" && plan.action?.nodes, ["known"]);
});
