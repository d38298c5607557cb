// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, doesNotMatch, equal, fail, match, ok, rejects } from "node:assert/strict";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { startSecured } from "../support/secured_server.ts";
import { generateKey } from "../../access/signature/new_key.ts";
import { decodeServiceKey, openSigner } from "../../access/signature/signer.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { IdentityStatus, PublicKey, ServiceAccountStatus } from "../../resources/auth/accounts.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { outcomeOf } from "../../server/api/testing_auth_server.ts";
import { batutaCommand } from "../support/program.ts";

Deno.test("a server with accounts accepts only signed calls", async () => {
  await using server = await startSecured();
  const reader = await server.as("Reader@example.com", "Reader");
  deepEqual(await reader.state.list(Cluster), []);
  await rejects(server.connect().state.list(Cluster), { code: "unauthenticated" });
  await rejects(reader.management.listUsers({}), /needs the role Admin.* has Reader/);
});

Deno.test("users are created, updated and deleted, and the last Admin is protected", async () => {
  await using server = await startSecured();
  const { management } = await server.as("ci", "Admin");
  const emails = ["a@example.com", "b@example.com"];
  for (const email of emails) {
    await management.createUser({ email: ` ${email.toUpperCase()}`, role: "admin" });
  }
  await rejects(management.createUser({ email: "a@example.com", role: "None" }), {
    code: "alreadyExists",
  });
  await rejects(management.createUser({ email: "c@example.com", role: "Boss" }), /one of None/);
  await rejects(
    management.createUser({ email: "c@example.com", role: "InfraProvider" }),
    /only they/,
  );
  for (
    const email of [
      "",
      "c",
      "c d@example.com",
      "\u212a@example.com",
      "c@serviceaccount.omni.sidero.dev",
    ]
  ) {
    await rejects(management.createUser({ email, role: "None" }), { code: "invalidArgument" });
  }
  const outcomes = await Promise.all(
    emails.map((email) => outcomeOf(management.destroyUser({ email }))),
  );
  // Either of the concurrent calls can come first.
  deepEqual(outcomes.toSorted(), ["failedPrecondition", "ok"]);
  const [removed = "", kept = ""] = outcomes[0] === "ok" ? emails : emails.toReversed();
  await rejects(management.updateUser({ email: kept, role: "Reader" }), /last Admin/);
  await rejects(management.updateUser({ email: removed, role: "Reader" }), {
    code: "notFound",
  });
  deepEqual((await management.listUsers({})).users.map(({ email, role }) => [email, role]), [[
    kept,
    "Admin",
  ]]);
  await poll(() => equal(peekResource(server.state, IdentityStatus, kept)?.spec.role, "Admin"));
});

Deno.test("service account keys are listed with their last use, and revoked individually", async () => {
  await using server = await startSecured({ auth: { enabled: true, maxServiceKeyLifetime: "2h" } });
  const { management, state } = await server.as("admin@example.com", "Admin");
  const newKey = async (hours: number) => {
    const { publicKey, privateKey } = await generateKey({
      name: "ci",
      email: "ci@example.com",
      lifetimeMs: hours * 3_600_000,
    });
    const client = server.connect(await openSigner("ci", privateKey));
    return {
      name: "ci",
      role: "Reader",
      armoredPgpPublicKey: publicKey,
      use: () => outcomeOf(client.state.list(Cluster)),
    };
  };
  const [first, second] = [await newKey(1), await newKey(2)];
  await rejects(management.createServiceAccount(await newKey(3)), /the maximum is 2h/);
  await rejects(management.createServiceAccount({ ...first, name: "C I" }), /lowercase letters/);
  await rejects(management.renewServiceAccount(first), { code: "notFound" });
  await rejects(
    management.renewServiceAccount({ ...first, name: "infra-provider:x" }),
    /infraProviders/,
  );
  const { publicKeyId } = await management.createServiceAccount({ ...first, useUserRole: true });
  await rejects(management.createServiceAccount({ ...first, name: "other" }), {
    code: "alreadyExists",
  });
  await management.renewServiceAccount(second);
  equal(await first.use(), "ok");
  await poll(() =>
    ok(listResources(server.state, ServiceAccountStatus)[0]?.spec.publicKeys[0]?.lastUsed)
  );
  const { serviceAccounts } = await management.listServiceAccounts({});
  deepEqual(
    serviceAccounts.map((
      { name, role, pgpPublicKeys },
    ) => [name, role, pgpPublicKeys.map(({ lastUsed }) => lastUsed !== undefined)]),
    [["ci", "Reader", [true, false]]],
  );
  await state.teardownAndDestroy(refOf(PublicKey, publicKeyId));
  deepEqual([await first.use(), await second.use()], ["unauthenticated", "ok"]);
  const third = await newKey(1);
  const key = await management.renewServiceAccount(third);
  await management.createServiceAccount({ name: "other", role: "Reader" });
  await rejects(
    management.revokeServiceAccountKey({ name: "other", publicKeyId: key.publicKeyId }),
    /has no such key/,
  );
  equal(await third.use(), "ok");
  await management.revokeServiceAccountKey({ name: "ci", publicKeyId: key.publicKeyId });
  deepEqual([await third.use(), await second.use()], ["unauthenticated", "ok"]);
  await management.destroyServiceAccount({ name: "other" });
  await management.destroyServiceAccount({ name: "ci" });
  equal(await second.use(), "unauthenticated");
  await poll(() => deepEqual(listResources(server.state, ServiceAccountStatus), []));
});

Deno.test("batuta ctl creates working accounts, keys and the manual's access policy", async () => {
  await using server = await startSecured({ infraProviders: [{ id: "p" }] });
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const { serviceKey } = await server.as("admin@example.com", "Admin");
  const ctl = async (line: string, key = serviceKey): Promise<string> => {
    const { code, stdout, stderr } = await batutaCommand({
      args: ["ctl", "--endpoint", server.endpoint, ...line.split(" ")],
      cwd: new URL("../..", import.meta.url),
      env: { OMNI_SERVICE_ACCOUNT_KEY: key, XDG_CONFIG_HOME: home, NO_COLOR: "1" },
    }).output();
    return `${code} ${new TextDecoder().decode(stdout)}${new TextDecoder().decode(stderr)}`;
  };
  const keyIn = (output: string): string => /_KEY=(.*)/.exec(output)?.[1] ?? fail(output);
  match(await ctl("user create dev@example.com --role none"), /^0 /);
  match(await ctl("user set-role dev@example.com --role Auditor"), /^0 /);
  match(await ctl("user list"), /dev@example.com +Auditor/);
  match(await ctl("apply -f docs/examples/access_policy.yaml"), /^0 .*created/);
  const key = keyIn(await ctl("serviceaccount create ci --role Reader --ttl 1h"));
  match(await ctl("whoami", key), /^0 ci@.* \(Reader\)/);
  match(
    await ctl("user delete dev@example.com", key),
    /^1 .*needs the role Admin, and "ci" has Reader/,
  );
  match(await ctl("infraprovider key p", key), /^1 .*needs the role Admin/);
  match(await ctl("serviceaccount set-role ci --role None"), /^0 /);
  for (const id of ["production", "foreign"]) {
    await putResource(server.state, Cluster, { id, spec: {} });
  }
  match(await ctl("whoami", key), /^0 ci@.* \(Reader on production\)/);
  for (
    const line of [
      "cluster list",
      "cluster status production",
      "explain cluster production",
      "machine list",
    ]
  ) {
    const output = await ctl(line, key);
    match(output, line.includes("cluster") ? /production/ : /^0 /);
    doesNotMatch(output, /foreign|needs the role/);
  }
  const { name, privateKey } = decodeServiceKey(keyIn(await ctl("infraprovider key p"))) ?? fail();
  const signer = await openSigner(name, privateKey);
  const provider = server.connect(signer).state;
  equal((await provider.list(ProviderJoinConfig)).length, 1);
  match(await ctl("serviceaccount list"), /infra-provider:p +InfraProvider +\w{40} +valid/);
  match(await ctl(`delete publickey ${signer.keyId}`), /^0 /);
  await rejects(provider.list(ProviderJoinConfig), { code: "unauthenticated" });
});
