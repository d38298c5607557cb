// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { simulateKubernetesUpgrade } from "../simulation/kubernetes_upgrade.ts";

Deno.test("Kubernetes keeps its skew and comes to an end, whatever fails and whenever", async () => {
  const first = Number(Deno.env.get("SEED") ?? 1);
  for (let seed = first; seed < first + 15; seed++) {
    const { problems } = await simulateKubernetesUpgrade(seed);
    deepStrictEqual(problems, [], `replay: deno task simulate kubernetes --seed ${seed}`);
  }
});

Deno.test("a control plane that joins during a revert to another patch keeps the skew", async () => {
  deepStrictEqual((await simulateKubernetesUpgrade(1761784261)).problems, []);
});
