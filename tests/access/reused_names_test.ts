// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { createResource, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { EtcdBackupKey } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { ANNOTATION_RESTORE_FROM } from "../../resources/labels.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { makeServiceKey } from "../../access/signature/new_key.ts";
import { batutaCommand } from "../support/program.ts";
import { type Connection, type Secured, startSecured } from "../support/secured_server.ts";

const BOB = "bob@example.org";
const MEMBER = { users: [BOB], clusters: ["prod"], role: "Operator" };
const SHARED = { ...MEMBER, users: [BOB, "ann@example.org"], role: "Reader" };
const UUID = "5b0e3f0e-0000-4000-8000-000000000001";

async function start(rules: (typeof MEMBER)[]): Promise<Secured> {
  const server = await startSecured({
    talosVersions: [{ version: "1.12.9", kubernetes: ["1.34.1"] }],
  });
  await putResource(server.state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules } });
  return server;
}

/** Creates "prod" without a plan, as omnictl and Terraform do. */
async function createProd(server: Secured, { state }: Connection, annotations = {}): Promise<void> {
  await createResource(state, Cluster, "prod", {
    spec: { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" },
    annotations: { [SETTINGS.deletionProtection.key]: "false", ...annotations },
  });
  await poll(() => ok(peekResource(server.state, ClusterStatus, "prod")));
}

/** Runs `batuta ctl` as an Admin and without a terminal, and returns all that it prints. */
async function ctlOf(server: Secured): Promise<(...args: string[]) => Promise<string>> {
  const { publicKey, environment } = await makeServiceKey("root", 3600, server.endpoint, undefined);
  const { management } = await server.as("admin@example.org", "Admin");
  await management
    .createServiceAccount({ name: "root", role: "Admin", armoredPgpPublicKey: publicKey });
  const env = Object.fromEntries(
    environment.matchAll(/^(\w+)=(.*)$/gm).map(([, name, value]) => [name, value]),
  );
  return async (...args) => {
    const { code, stdout, stderr } = await batutaCommand({ args: ["ctl", ...args], env }).output();
    return `${code}\n${new TextDecoder().decode(stdout)}${new TextDecoder().decode(stderr)}`;
  };
}

Deno.test("a member deletes a cluster, and has no role on the next one of that name", async () => {
  await using server = await start([MEMBER]);
  const [admin, bob] = [await server.as("ci", "Admin"), await server.as(BOB, "None")];
  await createProd(server, admin);
  await createClient(SecretService, bob.channel).set({
    cluster: "prod",
    name: "db",
    value: "hush-hush",
  });
  await bob.state.teardownAndDestroy(refOf(Cluster, "prod"));
  await createProd(server, admin);
  await rejects(bob.state.get(refOf(Cluster, "prod")), { code: "permissionDenied" });
  deepStrictEqual(
    await createClient(SecretService, admin.channel).list({}).then(({ secrets }) => secrets),
    [],
  );
});

Deno.test("what stays under a cluster's name goes to a restore, or needs an approval", async () => {
  await using server = await start([MEMBER, SHARED]);
  const [admin, ctl] = [await server.as("ci", "Admin"), await ctlOf(server)];
  await createProd(server, admin);
  await createClient(SecretService, admin.channel).set({
    cluster: "prod",
    name: "db",
    value: "hush-hush",
  });
  await putResource(server.state, EtcdBackupKey, { id: UUID, spec: { cluster: "prod" } });
  const deletion = await ctl("cluster", "delete", "prod", "--yes", "--wait");
  match(deletion, /^0[^]*Removes the role Operator on prod for bob/);
  match(deletion, /keeps the role Reader on prod[^]*keeps 1 secret: db/);
  match(await ctl("doctor"), /there is no cluster "prod" for the role Reader on prod/);

  const refusal = await createProd(server, admin).then(() => "created", String);
  match(refusal, /would inherit .*: the role Reader on prod for bob.*; the secrets db/);
  doesNotMatch(refusal, /Operator|hush/);
  match(await ctl("rollout", "approve", /approve ([\w-]+)/.exec(refusal)?.[1] ?? ""), /^0/);
  await createProd(server, admin);

  await admin.state.teardownAndDestroy(refOf(Cluster, "prod"));
  await rejects(createProd(server, admin), /would inherit/);
  await createProd(server, admin, { [ANNOTATION_RESTORE_FROM]: UUID });
  strictEqual(peekResource(server.state, ConfigSecret, "prod/db")?.spec.value, "hush-hush");
});

Deno.test("ctl names the rules of a deleted user, and passes them on only with its option", async () => {
  await using server = await start([MEMBER, SHARED]);
  const ctl = await ctlOf(server);
  const create = ["user", "create", BOB, "--role", "None"];
  match(await ctl(...create), /^0[^]*already names "bob@example.org": it has the role Operator/);
  match(
    await ctl("user", "delete", BOB),
    /^0[^]*Removes the role Operator.*\n.*keeps the role Reader/,
  );
  match(await ctl(...create), /^1[^]*would inherit the role Reader on prod/);
  match(await ctl(...create, "--inherit-access"), /^0/);
});
