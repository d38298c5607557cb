// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows several pages of pods on a real API server. @module */

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { KubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import { PODS } from "../../adapters/kubernetes/cluster_objects.ts";
import { CollectionCache } from "../../adapters/kubernetes/collection_cache.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { limitConcurrency } from "../../lib/base/concurrency_limit.ts";
import { within } from "../support/server_process.ts";

const PATH = "/api/v1/namespaces/default/pods";
const COUNT = 520;
const DEADLINE_MS = 60_000;

/** The pods are listed once, and a change arrives also after the API server has ended a watch. */
export async function followsManyPods(
  caller: KubernetesCaller,
  target: KubernetesTarget,
): Promise<void> {
  const send = (method: string, path: string, object: unknown) =>
    caller.call(target, {
      method,
      target: path,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(object),
    }, { timeoutMs: DEADLINE_MS });
  const [inTurn, spec] = [limitConcurrency(16), { containers: [{ name: "a", image: "b" }] }];
  await Promise.all(Array.from(
    { length: COUNT },
    (_, at) => inTurn(() => send("POST", PATH, { metadata: { name: `many-${at}` }, spec })),
  ));
  let [pages, watches] = [0, 0];
  const cache = new CollectionCache({
    call: (...call) => (pages++, caller.call(...call)),
    stream: (...call) => (watches++, caller.stream(...call)),
  }, systemClock);
  const count = async (): Promise<number> =>
    (await cache.listReduced(target, PODS)).filter(({ name }) => name.startsWith("many-")).length;
  try {
    strictEqual(await count(), COUNT);
    for (const deleted of [1, 2]) {
      await within(DEADLINE_MS, "the next watch has begun", () => watches >= deleted);
      await send("DELETE", `${PATH}/many-${deleted}`, {});
      await within(DEADLINE_MS, "the pod is gone", async () => await count() === COUNT - deleted);
    }
    deepStrictEqual({ pages }, { pages: 2 });
  } finally {
    cache.close();
  }
}
