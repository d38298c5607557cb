// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { createAccount } from "../../access/accounts/users.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { newMetadata, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { EtcdBackupKey } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CLUSTER,
} from "../../resources/labels.ts";
import { nextVersionOf, storeSecret } from "../changes/secrets.ts";
import { cleanUpOrphans, recordDeletion, seedOrphans } from "./cleanup.ts";
import { findInheritance } from "./inheritance.ts";

const [NOW, LATER] = [1e12, 1e12 + 60_000];
const PROD = newMetadata(Cluster, "prod");
const BOB = { identity: "bob@example.org", role: "None" } as const;

/** The name "prod" has a member and two secrets, and no cluster. */
async function start({ hasBackups = false, annotations = {} } = {}): Promise<StateCore> {
  const state = createState({ store: openMemoryStore() }, []);
  const rules = [{ users: [BOB.identity], clusters: ["prod"], role: "Operator" }];
  await putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules }, annotations });
  for (const id of ["prod/db", "prod/sops.key"]) {
    const spec = { value: "old", previousValues: ["older"] };
    await putResource(state, ConfigSecret, { id, labels: { [LABEL_CLUSTER]: "prod" }, spec });
  }
  if (hasBackups) await putResource(state, EtcdBackupKey, { id: "u", spec: { cluster: "prod" } });
  return state;
}

/** The number of rules, and the secrets. */
function leftIn(state: StateCore): unknown[] {
  return [
    peekResource(state, AccessPolicy, ACCESS_POLICY_ID)?.spec.rules.length,
    ...state.snapshot(ConfigSecret).map(({ metadata }) => metadata.id),
  ];
}

function inherited(state: StateCore, isAdmin = true): string | undefined {
  return findInheritance(state, "prod", { nowMs: LATER, isAdmin })?.reason.message
    .replace(/.*?: /, "");
}

Deno.test("a cluster without backups takes its secrets along, and shortly afterwards its memberships", async () => {
  const state = await start();
  await recordDeletion(state, PROD, NOW);
  await cleanUpOrphans(state, NOW + 1_000);
  deepStrictEqual([leftIn(state), inherited(state)], [[1], undefined]);
  await cleanUpOrphans(state, LATER);
  deepStrictEqual([leftIn(state), inherited(state)], [[0], undefined]);
});

Deno.test("secrets stay as long as a backup can be restored", async () => {
  const state = await start({ hasBackups: true });
  await recordDeletion(state, PROD, NOW);
  await cleanUpOrphans(state, LATER);
  deepStrictEqual([leftIn(state), inherited(state)], [[0, "prod/db"], "the secrets db"]);
  await removeResource(state, EtcdBackupKey, "u");
  await cleanUpOrphans(state, LATER);
  deepStrictEqual(leftIn(state), [0]);
});

Deno.test("the secrets of a restored cluster do not expire", async () => {
  const state = await start({ hasBackups: true });
  await recordDeletion(state, PROD, NOW);
  await putResource(state, Cluster, { id: "prod", spec: {} });
  await removeResource(state, EtcdBackupKey, "u");
  await cleanUpOrphans(state, LATER);
  deepStrictEqual(leftIn(state), [0, "prod/db"]);
});

Deno.test("a secret that is set again has no earlier values, and does not expire", async () => {
  const state = await start({ hasBackups: true });
  await recordDeletion(state, PROD, NOW);
  const next = nextVersionOf(state, {
    cluster: "prod",
    name: "db",
    value: "old",
    restoreVersion: 0,
  });
  if (next !== undefined) await storeSecret(state, next);
  strictEqual(inherited(state), undefined);
  await removeResource(state, EtcdBackupKey, "u");
  await cleanUpOrphans(state, LATER);
  deepStrictEqual(peekResource(state, ConfigSecret, "prod/db")?.spec.previousValues, []);
});

Deno.test("a policy in git and a token rule stay, and only an Admin is shown them", async () => {
  const state = await start({ annotations: { [ANNOTATION_MANAGED_BY_GITOPS]: "git source a" } });
  await putResource(state, TokenExchangeRule, { id: "ci", spec: { clusters: ["dev, prod"] } });
  await recordDeletion(state, PROD, NOW);
  await cleanUpOrphans(state, LATER);
  deepStrictEqual([inherited(state), inherited(state, false)], [
    "the role Operator on prod for bob@example.org; the TokenExchangeRule ci",
    'access rules or tokens, which an Admin sees in "batuta ctl doctor"',
  ]);
});

Deno.test("an aborted adoption keeps what was prepared for its name", async () => {
  const state = await start();
  await recordDeletion(
    state,
    { ...PROD, annotations: { [ANNOTATION_IMPORT_IN_PROGRESS]: "" } },
    NOW,
  );
  await cleanUpOrphans(state, LATER);
  deepStrictEqual([leftIn(state), inherited(state)], [[1, "prod/db", "prod/sops.key"], undefined]);
});

Deno.test("the upgrade deletes nothing that is orphaned, and its names need consent", async () => {
  const state = await start();
  await seedOrphans(state, NOW);
  await cleanUpOrphans(state, LATER);
  deepStrictEqual([leftIn(state), inherited(state)], [
    [1, "prod/db", "prod/sops.key"],
    "the role Operator on prod for bob@example.org; the secrets db, sops.key",
  ]);
  await rejects(createAccount(state, BOB), { code: "failedPrecondition" });
});

Deno.test("a future account needs no consent: in git at the upgrade, or anywhere after it", async () => {
  const inGit = await start({ annotations: { [ANNOTATION_MANAGED_BY_GITOPS]: "git source a" } });
  await seedOrphans(inGit, NOW);
  await createAccount(inGit, BOB);
  const spec = { rules: [{ users: ["ci"], clusters: ["next"], role: "Reader" }] };
  await putResource(inGit, AccessPolicy, { id: ACCESS_POLICY_ID, spec });
  await seedOrphans(inGit, LATER);
  await createAccount(inGit, { identity: "ci", role: "None" });
  strictEqual(findInheritance(inGit, "next", { nowMs: LATER, isAdmin: true }), undefined);
});
