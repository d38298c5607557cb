// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal } from "node:assert/strict";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { Identity, PublicKey, PublicKeyLastActive, User } from "../../resources/auth/accounts.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { enrol } from "./testing.ts";
import { pruneAccounts, recordUse } from "./maintenance.ts";
import { getAccount } from "./users.ts";

const DAY_MS = 86_400_000;

Deno.test("pruneAccounts() removes expired keys and orphans, and nothing else", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, InfraProvider, { id: "kept", spec: {} });
  for (const id of ["kept", "gone"]) await enrol(state, `infra-provider:${id}`, "InfraProvider");
  for (const name of ["a@example.com", "half@example.com"]) await enrol(state, name, "Reader");
  await removeResource(state, Identity, "half@example.com");
  const holdersAfter = async (ms: number) => {
    await pruneAccounts(state, Date.now() + ms);
    return state.snapshot(PublicKey).map(({ metadata }) =>
      metadata.labels["identity"]?.split("@")[0]
    ).toSorted();
  };
  deepEqual(await holdersAfter(0), ["a", "kept"]);
  deepEqual(await holdersAfter(DAY_MS), ["kept"]);
  deepEqual(await holdersAfter(31 * DAY_MS), []);
  equal(state.snapshot(User).length, 2);
});

Deno.test("recordUse() writes once a minute", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const { keyId } = await enrol(state, "ci", "Reader");
  const written = [];
  for (const seconds of [100, 159, 160]) {
    await recordUse(state, { ...getAccount(state, "ci"), keyId }, seconds * 1000);
    written.push(peekResource(state, PublicKeyLastActive, keyId)?.spec.lastUsed?.seconds);
  }
  deepEqual(written, [100n, 100n, 160n]);
});
