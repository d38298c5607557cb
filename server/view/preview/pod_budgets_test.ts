// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { warnOfPodBudgets } from "./pod_budgets.ts";

const target = {} as KubernetesTarget;

function budget(name: string, desiredHealthy: number, expectedPods: number, matchLabels = {}) {
  const [metadata, spec] = [{ namespace: "shop", name }, { selector: { matchLabels } }];
  return { metadata, spec, status: { desiredHealthy, expectedPods, disruptionsAllowed: 0 } };
}

Deno.test("a plan names only the PodDisruptionBudgets that can never allow an eviction", async () => {
  const budgets = [
    budget("degraded", 1, 2),
    budget("unused", 1, 0),
    budget("instance-manager", 1, 1, { "longhorn.io/component": "instance-manager" }),
    budget("db1-primary", 1, 1),
    budget("db2-primary", 1, 1),
  ];
  const databases = [1, 2].map((instances) => ({
    metadata: { namespace: "shop", name: `db${instances}` },
    spec: { instances },
  }));
  const list = (_: unknown, path: string) =>
    Promise.resolve(path.includes("policy") ? budgets : path.includes("cnpg") ? databases : []);
  match(
    await warnOfPodBudgets({ list }, target) ?? "",
    /^PodDisruptionBudget shop\/db1-primary can never/,
  );
});

Deno.test("a plan says that budgets are unknown if a list fails, but not for a missing kind", async () => {
  const warn = (failing: string, code: "unavailable" | "notFound") =>
    warnOfPodBudgets({
      list: (_, path) =>
        path.includes(failing)
          ? Promise.reject(new CodedError(code, "no API"))
          : Promise.resolve(path.includes("policy") ? [budget("db", 1, 1)] : []),
    }, target);
  for (const failing of ["policy", "cnpg", "/pods"]) {
    match(await warn(failing, "unavailable") ?? "", /Whether .* is unknown, because .*no API/);
  }
  match(await warn("cnpg", "notFound") ?? "", /shop\/db can never/);
});

/** The objects are keyed by their plural. */
function warningOf(objects: Record<string, Tree[]>): Promise<string | undefined> {
  const list = (_: unknown, path: string) =>
    Promise.resolve(objects[path.replace(/.*\//, "")] ?? []);
  return warnOfPodBudgets({ list }, target);
}

function webPod(isReady: boolean, phase = "Running"): Tree {
  const ownerReferences = [{ kind: "StatefulSet", name: "web", controller: true }];
  return {
    metadata: { namespace: "shop", name: "web-0", labels: { app: "web" }, ownerReferences },
    status: { phase, conditions: [{ type: "Ready", status: isReady ? "True" : "False" }] },
  };
}

Deno.test("a plan names an unready pod only if its budget protects it", async () => {
  const web = budget("web", 1, 2, { app: "web" });
  const warn = (own: Tree, pod = webPod(false)) =>
    warningOf({ poddisruptionbudgets: [own], pods: [pod] });
  match(await warn(web) ?? "", /unready ones too, .* StatefulSet shop\/web \(shop\/web\);/);
  strictEqual(await warn(web, webPod(false, "Pending")), undefined);
  strictEqual(await warn({ ...web, status: { ...web.status, currentHealthy: 1 } }), undefined);
  const spec = { ...web.spec, unhealthyPodEvictionPolicy: "AlwaysAllow" };
  strictEqual(await warn({ ...web, spec }), undefined);
});

Deno.test("a plan names two budgets that select one pod", async () => {
  const warn = (app: string) =>
    warningOf({
      poddisruptionbudgets: [budget("all", 1, 3), budget("own", 1, 3, { app })]
        .map((each) => ({ ...each, status: { disruptionsAllowed: 2 } })),
      pods: [webPod(true)],
    });
  match(await warn("web") ?? "", /several .* StatefulSet shop\/web \(shop\/all, shop\/own\);/);
  strictEqual(await warn("api"), undefined);
});

Deno.test("a plan names Longhorn's last replica, unless the drain policy gives it up", async () => {
  const replica = (volumeName: string, nodeID: string, failedAt = ""): Tree => ({
    spec: { volumeName, nodeID, healthyAt: "2026-01-01T00:00:00Z", failedAt },
  });
  const objects = {
    poddisruptionbudgets: ["a", "b"].map((node) =>
      budget(node, 1, 1, { "longhorn.io/component": "instance-manager", "longhorn.io/node": node })
    ),
    replicas: [
      replica("photos", "a"),
      replica("photos", "b", "2026-01-02T00:00:00Z"),
      replica("mail", "a"),
      replica("mail", "b"),
    ],
  };
  match(await warningOf(objects) ?? "", /^Longhorn's .* of a volume: photos on a;/);
  const settings = [{ metadata: { name: "node-drain-policy" }, value: "always-allow" }];
  strictEqual(await warningOf({ ...objects, settings }), undefined);
});
