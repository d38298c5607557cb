// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests that open streams end when the caller loses its permissions. Uses a fake clock.

import { equal, rejects } from "node:assert/strict";
import { revokeKey } from "../../access/accounts/keys.ts";
import { createAccount, destroyAccount, setLabels, setRole } from "../../access/accounts/users.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { putResource, removeResource } from "../../lib/cosi/typed.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { grant, outcomeOf, startAuthTestServer, type TestClient } from "./testing_auth_server.ts";

const USER = "user@example.com";

/** An established watch. Unlike the state client, it does not reconnect. */
async function openWatch({ channel }: TestClient) {
  const { namespace, type } = Cluster;
  const replies = createClient(State, channel).watch({ namespace, type })[Symbol.asyncIterator]();
  await replies.next();
  return replies;
}

type Change = (state: StateCore, keyId: string) => Promise<unknown>;

const CASES: readonly [name: string, role: Role, outcome: string, change: Change][] = [
  ["its user is removed", "Reader", "unauthenticated", (state) => destroyAccount(state, USER)],
  ["its user's name is given again", "Reader", "unauthenticated", async (state) => {
    await destroyAccount(state, USER);
    await createAccount(state, { identity: USER, role: "Admin" });
  }],
  ["its key is revoked", "Reader", "unauthenticated", revokeKey],
  ["its role is taken", "Reader", "permissionDenied", (state) => setRole(state, USER, "None")],
  [
    "the policy goes",
    "None",
    "permissionDenied",
    (state) => removeResource(state, AccessPolicy, ACCESS_POLICY_ID),
  ],
  ["its label goes", "None", "permissionDenied", (state) => setLabels(state, USER, {})],
  [
    "it gets another cluster instead",
    "None",
    "aborted",
    (state) => grant(state, [USER, "Reader", "b"]),
  ],
  [
    "others get rights",
    "None",
    "ok",
    (state) => grant(state, ["ci", "Admin", "b"], [USER, "Reader", "a"]),
  ],
  ["its role is raised", "Reader", "ok", (state) => setRole(state, USER, "Admin")],
];

for (const [name, role, outcome, change] of CASES) {
  Deno.test(`a stream ${outcome === "ok" ? "goes on" : "ends within a second"} when ${name}`, async () => {
    const clock = virtualClock(Date.now());
    await using server = startAuthTestServer({ clock });
    const { state } = server;
    const user = await server.as(USER, role);
    if (role === "None") await setLabels(state, USER, { team: "a" });
    await putResource(state, AccessPolicy, {
      id: ACCESS_POLICY_ID,
      spec: {
        userGroups: { a: { users: [{ labelSelectors: ["team=a"] }] } },
        rules: [{ users: ["group/a"], clusters: ["a"], role: "Reader" }],
      },
    });
    const watch = await openWatch(user);
    await change(state, user.keyId);
    await clock.pass(999);
    await putResource(state, Cluster, { id: "a", spec: {} });
    equal(await outcomeOf(watch.next()), outcome);
    equal(state.watchCount(), outcome === "ok" ? 1 : 0);
  });
}

Deno.test("a stream ends within a second of its key's expiry; other keys are unaffected", async () => {
  const clock = virtualClock(Date.now());
  await using server = startAuthTestServer({ clock });
  const short = await server.as(USER, "Reader", { lifetimeMs: 30_000 });
  const leftMs = Date.now() + 30_000 - clock.nowMs();
  const [ending, lasting] = [
    await openWatch(short),
    await openWatch(await server.as(USER, "Reader")),
  ];
  await clock.pass(leftMs + 500);
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  await rejects(ending.next(), /the key expired at/);
  await rejects(short.state.list(Cluster), /the key expired at/);
  equal((await lasting.next()).done, false);
});
