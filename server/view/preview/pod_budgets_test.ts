// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { warnOfPodBudgets } from "./pod_budgets.ts";

const [target, { signal }] = [{} as KubernetesTarget, new AbortController()];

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
    Promise.resolve(path.includes("policy") ? budgets : databases);
  match(
    await warnOfPodBudgets({ list }, target, signal) ?? "",
    /^PodDisruptionBudget shop\/db1-primary can never/,
  );
  const down = () => Promise.reject(new CodedError("unavailable", "no API"));
  strictEqual(await warnOfPodBudgets({ list: down }, target, signal), undefined);
});
