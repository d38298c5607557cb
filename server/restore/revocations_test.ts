// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual, throws } from "node:assert/strict";
import { authenticateBearer } from "../../access/permissions/principal.ts";
import { createAccount, getAccount } from "../../access/accounts/users.ts";
import { revokeKey } from "../../access/accounts/keys.ts";
import { storeToken } from "../../access/tokens/store.ts";
import { writtenMs } from "../../lib/cosi/resource.ts";
import { createState, openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { backUp } from "../../lib/cosi/store/backup/back_up.ts";
import { readStateCopy } from "../../lib/cosi/store/backup/read_copy.ts";
import { restore } from "../../lib/cosi/store/backup/restore.ts";
import { readRestoreNotes } from "../../lib/cosi/store/restore_marker.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { listResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { Identity, PublicKey, User } from "../../resources/auth/accounts.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { MachineRevocation } from "../../resources/link/admission.ts";
import { Config as ServerIdentity } from "../../resources/link/join_config.ts";
import { applyRevocations, findAccessChanges, type StateReader } from "./revocations.ts";

const keys = { current: new Uint8Array(32).fill(7) };

async function seed(state: StateCore): Promise<void> {
  await putResource(state, ServerIdentity, { id: "server", spec: { publicKey: "one" } });
  for (const name of ["kept", "revoked", "deleted"]) {
    await putResource(state, JoinToken, { id: `secret-${name}`, spec: { name } });
    await putResource(state, PublicKey, { id: name, spec: { identity: { email: name } } });
    await putResource(state, Identity, { id: name, spec: { userId: name } });
    await putResource(state, User, { id: name, spec: { role: "Admin" } });
  }
}

async function revoke(state: StateCore): Promise<void> {
  await removeResource(state, JoinToken, "secret-deleted");
  await removeResource(state, PublicKey, "revoked");
  await removeResource(state, Identity, "deleted");
  await putResource(state, User, { id: "revoked", spec: { role: "Reader" } });
  const spec = { name: "revoked", revoked: true };
  await putResource(state, JoinToken, { id: "secret-revoked", spec });
  await putResource(state, MachineRevocation, { id: "m", spec: { reason: "stolen" } });
}

/** Backs up, revokes, lets `disturb` change the state, and restores twice without a server start. */
async function restoreAfter(
  kind: "sqlite" | "kv",
  disturb: (edit: (change: typeof seed) => Promise<void>, path: string) => Promise<void>,
) {
  const folder = await Deno.makeTempDir();
  const [path, directory] = [`${folder}/state`, `${folder}/backup`];
  const files = { kind, path, machineStore: undefined };
  const edit = async <T>(change: (state: StateCore) => Promise<T>): Promise<T> => {
    const store = await (kind === "sqlite" ? openSqliteStore : openKvStore)({ path, keys });
    const state = await openState({ store });
    return await change(state).finally(() => state.close());
  };
  try {
    await edit(seed);
    const manifest = await backUp({ files, keys, directory, version: "1.2.3" });
    await edit(revoke);
    await disturb(edit, path);
    const changes = await findAccessChanges(
      (visit) => readStateCopy({ kind, path: `${directory}/${manifest.state.name}` }, keys, visit),
      (visit) => readStateCopy(files, keys, visit),
    );
    const notes = changes.revocations.map((each) => JSON.stringify(each));
    await restore({ files, keys, directory, notes });
    await restore({ files, keys, directory });
    ok(!readRestoreNotes(path).join().includes("secret-"), "the marker has no join token");
    return await edit(async (state) => {
      await applyRevocations(state, readRestoreNotes(path).map((note) => JSON.parse(note)));
      return {
        warnings: changes.warnings,
        machines: listResources(state, MachineRevocation).map(({ spec }) => spec.reason),
        validKeys: listResources(state, PublicKey).map(({ metadata }) => metadata.id),
        validTokens: listResources(state, JoinToken).filter(({ spec }) => !spec.revoked)
          .map(({ spec }) => spec.name),
      };
    });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

for (const kind of ["sqlite", "kv"] as const) {
  Deno.test(`a restore of a ${kind} state keeps later revocations, and names returning accounts`, async () => {
    deepStrictEqual(await restoreAfter(kind, () => Promise.resolve()), {
      machines: ["stolen"],
      validKeys: ["deleted", "kept"],
      validTokens: ["kept"],
      warnings: [
        "the deleted account deleted is back",
        "revoked has the role Admin again, not Reader",
      ],
    });
  });
}

Deno.test("what the state of another server lacks does not count as revoked", async () => {
  const { validKeys, warnings } = await restoreAfter(
    "sqlite",
    (edit) =>
      edit((state) =>
        putResource(state, ServerIdentity, { id: "server", spec: { publicKey: "other" } })
      ),
  );
  strictEqual(validKeys.length, 3);
  match(warnings.join(), /another server\): revoke again/);
});

Deno.test("a restore over a destroyed state says that revocations are unknown", async () => {
  const { validKeys, machines, warnings } = await restoreAfter(
    "sqlite",
    (_, path) => Deno.writeTextFile(path, "x".repeat(8192)),
  );
  deepStrictEqual([validKeys.length, machines], [3, []]);
  match(warnings.join(), /cannot be compared with the backup .*revoke again/);
});

Deno.test("a restore revives no bearer token that was revoked, or whose rule was deleted", async () => {
  const nowMs = Date.now();
  const state = createState({ store: openMemoryStore() }, []);
  await createAccount(state, { identity: "ci", role: "Operator" });
  const ids = new Map<string, string>();
  for (const name of ["kept", "revoked", "kept-rule", "deleted-rule"]) {
    const rule = name.endsWith("rule") ? name : "";
    if (rule) await putResource(state, TokenExchangeRule, { id: rule, spec: {} });
    const order = { role: "", clusters: [], lifetimeMs: 3_600_000, description: "", rule };
    const { info } = await storeToken(state, { ...order, account: getAccount(state, "ci") }, nowMs);
    ids.set(name, info.id);
  }
  const copy = () => state.kinds().flatMap((kind) => state.snapshot(kind));
  const readerOf = (resources: ReturnType<typeof copy>): StateReader => (visit) =>
    Promise.resolve(void resources.forEach(visit));
  const backup = copy();
  await revokeKey(state, ids.get("revoked") ?? "");
  await removeResource(state, TokenExchangeRule, "deleted-rule");
  await poll(() => ok(Date.now() > Math.max(...backup.map(({ metadata }) => writtenMs(metadata)))));
  await createAccount(state, { identity: "later", role: "Reader" });
  const { revocations } = await findAccessChanges(readerOf(backup), readerOf(copy()));
  const restored = createState({ store: openMemoryStore() }, backup);
  await applyRevocations(restored, revocations);
  for (const [name, id] of ids) {
    const use = () => authenticateBearer(restored, id, nowMs);
    if (name.startsWith("kept")) strictEqual(use().keyId, id);
    else throws(use, /unknown/, name);
  }
  await Promise.all([state.close(), restored.close()]);
});
