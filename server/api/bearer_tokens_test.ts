// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { pruneAccounts } from "../../access/accounts/maintenance.ts";
import { createAccount, destroyAccount, setRole } from "../../access/accounts/users.ts";
import { Tokens } from "../../access/issuer/tokens.ts";
import { authenticateBearer } from "../../access/permissions/principal.ts";
import { tokenIdOf } from "../../access/signature/bearer.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { draftOf, listResources, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { DeferredChangeSet } from "../../resources/cluster/deferred_changes.ts";
import { StagedUpgradeConfig } from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { breakGlass } from "../services/management/break_glass.ts";
import { withRunAs } from "./run_as.ts";
import { grant, outcomeOf } from "./testing_auth_server.ts";
import { startTokenServer } from "./testing_token_server.ts";

Deno.test("a bearer token works over gRPC, gRPC-web and HTTP, and only its hash is kept", async () => {
  await using server = await startTokenServer();
  const { token, info } = await server.tokens.create({ account: " CI ", description: "deploy" });
  match(token, /^batuta_sa_[0-9a-f]{64}$/);
  strictEqual(await outcomeOf(server.withToken(token).state.list(JoinToken)), "ok");
  strictEqual(
    await outcomeOf(server.withToken(`${token}0`).state.list(Cluster)),
    "unauthenticated",
  );
  const viaWeb = async (authorization: string) => {
    const response = await fetch(`http://127.0.0.1:${server.port}/batuta.TokenService/List`, {
      method: "POST",
      headers: { authorization, "content-type": "application/grpc-web+proto" },
      body: new Uint8Array(5),
    });
    return decodeURIComponent(`${response.headers.get("grpc-message")}${await response.text()}`);
  };
  match(await viaWeb(`bearer  ${token}`), /needs the role Admin, and "ci" has Operator/);
  // A reverse proxy's own header leaves the decision to the cookie.
  match(await viaWeb("Bearer of-a-proxy"), /sign in at/);
  const page = server.authorizer.callerFor(authenticateBearer(server.state, info?.id ?? "", 0), "");
  const metadata = Metadata.from({
    authorization: `Bearer ${token}`,
  });
  const request = {
    ...page,
    metadata,
    method: "GET",
    path: "/metrics",
    remoteAddress: "192.0.2.1",
  };
  await server.authorizer.admit(request as Parameters<typeof server.authorizer.admit>[0]);
  strictEqual(server.authorizer.principalOf(request).keyId, info?.id);
  const kept = Deno.inspect([listResources(server.state, PublicKey), server.events], { depth: 9 });
  ok(kept.includes(tokenIdOf(token)) && !kept.includes(token.slice(-32)));
  deepStrictEqual((await server.tokens.list({ account: "ci" })).tokens, [info]);
});

Deno.test("a token has at most its account's permissions, within its role and clusters", async () => {
  await using server = await startTokenServer();
  for (const id of ["a", "b", "c"]) await putResource(server.state, Cluster, { id, spec: {} });
  const rolesOf = async (scope: { role?: string; clusters?: string[] }) => {
    const { token } = await server.tokens.create({ account: "ci", ...scope });
    const principal = authenticateBearer(server.state, tokenIdOf(token), Date.now());
    const seen = await server.withToken(token).state.list(Cluster).catch(() => []);
    const roles = [undefined, "a", "b", "c"].map((cluster) =>
      server.authorizer.permissionsOn(principal, cluster).role
    );
    return `${roles.join(" ")}; ${seen.map(({ metadata }) => metadata.id).join("")}`;
  };
  strictEqual(await rolesOf({ role: "admin" }), "Operator Operator Operator Operator; abc");
  strictEqual(await rolesOf({ role: "Reader" }), "Reader Reader Reader Reader; abc");
  strictEqual(await rolesOf({ clusters: ["a, b", "a"] }), "None Operator Operator None; ab");
  strictEqual(await rolesOf({ role: "Reader", clusters: ["c"] }), "None None None Reader; c");
  await setRole(server.state, "ci", "None");
  await grant(server.state, ["ci", "Operator", "a"], ["ci", "Operator", "c"]);
  strictEqual(await rolesOf({}), "None Operator None Operator; ac");
  strictEqual(await rolesOf({ clusters: ["a", "b"] }), "None Operator None None; a");
  strictEqual(await rolesOf({ role: "Reader", clusters: ["a"] }), "None Reader None None; a");
});

Deno.test("a request for a token is refused with its cause", async () => {
  await using server = await startTokenServer();
  const cases: [object, RegExp][] = [
    [{ account: "admin@example.com" }, /must be a service account/],
    [{ account: "nobody" }, /no account/],
    [{ ttl: "400d" }, /maxServiceKeyLifetime/],
    [{ ttl: "soon" }, /ttl must be/],
    [{ role: " " }, /role must be/],
    [{ clusters: [""] }, /must name a cluster/],
    [{ clusters: ["prod-*"] }, /without patterns/],
    [{ description: "a\nb" }, /one line/],
  ];
  for (const [fields, error] of cases) {
    await rejects(server.tokens.create({ account: "ci", ...fields }), error);
  }
  const { channel } = await server.as("ci", "Operator");
  await rejects(createClient(TokenService, channel).create({ account: "ci" }), /role Admin/);
});

Deno.test("revocation, expiry and deleting the account end a token's streams", async () => {
  await using server = await startTokenServer();
  const endings: ((token: string) => unknown)[] = [
    (token) => server.tokens.revoke({ id: tokenIdOf(token) }),
    (token) => createClient(TokenService, server.withToken(token).channel).revoke({ id: token }),
    () => server.skip(61_000),
    () => destroyAccount(server.state, "ci"),
  ];
  for (const end of endings) {
    const { token } = await server.tokens.create({ account: "ci", ttl: "1m" });
    const { channel, state } = server.withToken(token);
    const { namespace, type } = Cluster;
    const events = createClient(State, channel).watch({ namespace, type })[Symbol.asyncIterator]();
    await events.next();
    const ended = events.next().then(() => "an event", codeOf);
    await end(token);
    strictEqual(await ended, "unauthenticated");
    strictEqual(await outcomeOf(state.list(Cluster)), "unauthenticated");
  }
  await pruneAccounts(server.state, Date.now());
  deepStrictEqual((await server.tokens.list({})).tokens, []);
  strictEqual(server.events.filter(({ type }) => type === "destroy").length, 2);
});

Deno.test("a token creates no credential that is wider or lasts longer", async () => {
  await using server = await startTokenServer();
  const { state, authorizer, clock } = server;
  await createAccount(state, { identity: "root", role: "Admin" });
  const { token } = await server.tokens.create({ account: "root", ttl: "1h" });
  const client = server.withToken(token);
  const management = createClient(ManagementService, client.channel);
  const principal = authenticateBearer(state, tokenIdOf(token), Date.now());
  const attempts: (() => Promise<unknown>)[] = [
    () => createClient(TokenService, client.channel).create({ account: "root", ttl: "1s" }),
    () => management.createServiceAccount({}),
    () => management.renewServiceAccount({}),
    () => management.createUser({}),
    () => management.updateUser({}),
    () => putResource(client.state, TokenExchangeRule, { id: "x", spec: { account: "root" } }),
    () => {
      const call = authorizer.callerFor(principal, "");
      return breakGlass({ state, authorizer, isAllowed: true }, call, "a");
    },
  ];
  for (const attempt of attempts) await rejects(attempt, /with a bearer token/);

  await putResource(state, ClusterUUID, { id: "a", spec: { uuid: "u" } });
  const findPrincipal = (name: string) => authorizer.findPrincipal(name);
  const kubeTokens = new Tokens({ state, clock, issuerUrl: "", findPrincipal });
  const as = (lifetimeMs: number) => ({ user: "u", groups: [], lifetimeMs });
  await rejects(kubeTokens.issue({ principal, cluster: "a", as: as(3_700_000) }), /outlasts/);
  await kubeTokens.issue({ principal, cluster: "a", as: as(60_000) });
  await kubeTokens.issue({ principal, cluster: "a" });
  ok(
    kubeTokens.list().every(({ spec }) =>
      Number(spec.expiration?.seconds) * 1000 <= Number(principal.keyExpiresMs)
    ),
  );
  await server.admin.state.teardownAndDestroy(refOf(PublicKey, tokenIdOf(token)));
  deepStrictEqual(kubeTokens.list(), []);
});

Deno.test("a limited token cannot borrow its account's permissions, or revoke its other tokens", async () => {
  await using server = await startTokenServer();
  const { state, authorizer } = server;
  const draft = draftOf(StagedUpgradeConfig, newMetadata(StagedUpgradeConfig, "x"), { spec: {} });
  const deferred = draftOf(DeferredChangeSet, newMetadata(DeferredChangeSet, "a"), { spec: {} });
  const write = async (scope: object, written = draft) => {
    const { token } = await server.tokens.create({ account: "ci", ...scope });
    const caller = authorizer.callerFor(authenticateBearer(state, tokenIdOf(token), 0), "");
    withRunAs(
      { authorizer, state, types: [StagedUpgradeConfig, DeferredChangeSet] },
      written,
      caller,
    );
    return token;
  };
  await rejects(write({ clusters: ["a"] }), /limited to a role or to clusters/);
  await rejects(write({ role: "Reader" }), /limited to a role or to clusters/);
  // Its entries are authorized with the token, so a pipeline of one cluster can sync any template.
  await write({ clusters: ["a"] }, deferred);
  const [one, other] = [await write({ role: "Operator" }), await write({})];
  const { revoke } = createClient(TokenService, server.withToken(one).channel);
  strictEqual(await outcomeOf(revoke({ id: tokenIdOf(other) })), "notFound");
});
