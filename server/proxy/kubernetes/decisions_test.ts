// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { createResource, removeResource } from "../../../lib/cosi/typed.ts";
import { AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Identity, PublicKey, User } from "../../../resources/auth/accounts.ts";
import { TokenExchangeRule } from "../../../resources/auth/token_exchange_rule.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { KubernetesToken } from "../../../resources/kubernetes/session.ts";
import { decideTokens, Decisions } from "./decisions.ts";
import { type Invalidation, startInvalidation } from "./invalidation.ts";

const ADMISSION = {
  principal: { ...ANONYMOUS, identity: "ann", userId: "user", keyId: "key" },
  cluster: "one",
  clusterUuid: "uuid",
  user: "ann",
  groups: [],
  expiresMs: 100_000,
};

function createCache(
  { generation, track }: Invalidation = { generation: new Int32Array(1), track() {} },
) {
  const world = { nowMs: 0, calls: [] as string[] };
  const options = { generation, nowMs: () => world.nowMs };
  const decisions = new Decisions({
    ...options,
    decide: (ids) => {
      world.calls.push(ids.join());
      const decided = decideTokens(ids, () => ADMISSION, options);
      track(decided);
      return Promise.resolve(decided);
    },
  });
  const isCached = async (): Promise<boolean> => {
    const decision = decisions.admit("token");
    return decision === await decision;
  };
  return Object.assign(world, { decisions, isCached });
}

Deno.test("a decision ends with its lease, with its token, and when the clock goes back", async () => {
  const cache = createCache();
  for (const nowMs of [0, 999, 1_000, 500, 99_900, 99_999, 100_000]) {
    cache.nowMs = nowMs;
    strictEqual(await cache.isCached(), nowMs === 999 || nowMs === 99_999, `at ${nowMs}`);
  }
});

Deno.test("tokens share one call, and only those in use are renewed", async () => {
  const cache = createCache();
  await Promise.all(["token", "idle", "token"].map((id) => cache.decisions.admit(id)));
  cache.nowMs = 40_000;
  cache.decisions.findLast("token");
  cache.decisions.renew(cache.nowMs);
  await nextTick();
  ok(await cache.isCached());
  deepStrictEqual(cache.calls, ["token,idle", "token"]);
});

Deno.test("a change invalidates the decisions behind it before it is acknowledged", async () => {
  await using harness = startHarness();
  const state = await harness.state();
  const cache = createCache(await startInvalidation(state, new AbortController().signal));
  await cache.isCached();
  const inputs = [
    [KubernetesToken, "token"],
    [ClusterUUID, "one"],
    [Identity, "ann"],
    [User, "user"],
    [PublicKey, "key"],
    [AccessPolicy, "any"],
    [TokenExchangeRule, "any"],
  ] as const;
  for (const [type, id] of inputs) {
    await createResource(state, type, "other", { spec: {} });
    strictEqual(await cache.isCached(), id !== "any", type.type);
    await createResource(state, type, id, { spec: {} });
    ok(!await cache.isCached(), type.type);
    await removeResource(state, type, id);
    ok(!await cache.isCached(), type.type);
  }
});
