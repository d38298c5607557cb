// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { SignIn } from "../../resources/auth/accounts.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { revokeKey } from "./keys.ts";
import { enrol } from "./testing.ts";
import { systemClock as clock } from "../../lib/base/clock.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { Tokens } from "../issuer/tokens.ts";
import { tokenIdOf } from "../signature/bearer.ts";
import { getAccount } from "./users.ts";

Deno.test("revokeKey() revokes the tokens and links of that key, and of no other key", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const [revoked, kept] = [await enrol(state, "ci", "Admin"), await enrol(state, "ci", "Admin")];
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  const tokens = new Tokens({ state, clock, issuerUrl: "", findPrincipal: () => undefined });
  const issue = (keyId: string) =>
    tokens.issue({
      principal: { ...getAccount(state, "ci"), keyId },
      cluster: "one",
      as: { user: "robot", groups: [], lifetimeMs: 60_000 },
    });
  for (const { keyId: id } of [revoked, kept]) {
    await issue(id);
    await putResource(state, SignIn, { id, spec: { link: { makerKeyId: id } } });
  }
  await revokeKey(state, revoked.keyId);
  await rejects(issue(revoked.keyId), /the key was revoked/);
  deepStrictEqual(listResources(state, KubernetesToken).map(({ spec }) => spec.issuerKeyId), [
    kept.keyId,
  ]);
  deepStrictEqual(listResources(state, SignIn).flatMap(({ spec }) => spec.link?.makerKeyId ?? []), [
    kept.keyId,
  ]);
});

Deno.test("revokeKey() revokes the tokens without a recorded issuer that the key may have issued", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const putOldToken = (id: string, userId: string, user = "robot") =>
    putResource(state, KubernetesToken, { id, spec: { userId, user } });
  await enrol(state, "ci", "Admin");
  const account = getAccount(state, "ci");
  await putOldToken("older than the key", account.userId);
  // The state's timestamps must differ.
  await clock.sleep(5);
  const { keyId } = await enrol(state, "ci", "Admin");
  await putOldToken("suspect", account.userId);
  await putOldToken("of another account", "other");
  await putOldToken("personal", account.userId, "");
  await putResource(state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  const tokens = new Tokens({ state, clock, issuerUrl: "", findPrincipal: () => undefined });
  const as = { user: "robot", groups: [], lifetimeMs: 60_000 };
  const ofSession = tokenIdOf(await tokens.issue({ principal: account, cluster: "one", as }));
  await revokeKey(state, keyId);
  deepStrictEqual(
    new Set(listResources(state, KubernetesToken).map(({ metadata }) => metadata.id)),
    new Set([ofSession, "of another account", "older than the key", "personal"]),
  );
});
