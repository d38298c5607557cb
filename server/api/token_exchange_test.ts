// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { type JWTPayload, UnsecuredJWT } from "jose";
import { createAccount, destroyAccount } from "../../access/accounts/users.ts";
import {
  AUDIENCE,
  GITHUB_CLAIMS,
  GITLAB_CLAIMS,
  startIssuer,
} from "../../access/tokens/testing_issuer.ts";
import { putResource, removeResource } from "../../lib/cosi/typed.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { outcomeOf } from "./testing_auth_server.ts";
import { startTokenServer } from "./testing_token_server.ts";

async function start() {
  const [server, issuer] = [await startTokenServer(), await startIssuer()];
  const anonymous = createClient(TokenService, server.connect().channel);
  const usual = { issuer: `${issuer.url}/`, audience: AUDIENCE, account: "ci", ca: issuer.ca };
  return {
    server,
    issuer,
    anonymous,
    putRule: (claims: Record<string, string>, more = {}, id = "rule") =>
      putResource(server.admin.state, TokenExchangeRule, {
        id,
        spec: { ...usual, claims, ...more },
      }),
    exchange: async (claims: JWTPayload, rule = "") =>
      await anonymous.exchange({ idToken: `${await issuer.sign(claims)}\r\n`, rule }),
    lastEvent: () => JSON.stringify(server.events.at(-1)?.details),
    async [Symbol.asyncDispose]() {
      await server[Symbol.asyncDispose]();
      await issuer[Symbol.asyncDispose]();
    },
  };
}

Deno.test("a GitHub job gets a limited token, which ends with its rule", async () => {
  await using site = await start();
  const { server, putRule, exchange } = site;
  const claims = { repository: "acme/*", ref: "refs/heads/main", actor: "renovate[bot]" };
  await putRule(claims, { role: "reader", clusters: ["a"], ttl: "10m" });
  const { token, info } = await exchange(GITHUB_CLAIMS);
  deepStrictEqual([info?.account, info?.role, info?.clusters], ["ci", "Reader", ["a"]]);
  ok(Math.abs(Number(info?.expiration?.seconds) - Number(info?.created?.seconds) - 600) < 60);
  match(site.lastEvent(), /"rule":"rule".*"run_id":"1234"/);
  const { state } = server.withToken(token);
  strictEqual(await outcomeOf(state.list(Cluster)), "ok");
  await removeResource(server.admin.state, TokenExchangeRule, "rule");
  await rejects(state.list(Cluster), /TokenExchangeRule .* was deleted/);
  await putRule(claims);
  strictEqual(await outcomeOf(state.list(Cluster)), "unauthenticated");
  deepStrictEqual((await server.tokens.list({})).tokens, []);
  await destroyAccount(server.state, "ci");
  await createAccount(server.state, { identity: "ci", role: "Admin" });
  await rejects(exchange(GITHUB_CLAIMS), /no TokenExchangeRule accepts it/);
  match(site.lastEvent(), /its service account was deleted/);
});

Deno.test("other jobs and invalid ID tokens are refused, and only the audit log says why", async () => {
  await using site = await start();
  const { issuer, putRule, exchange, anonymous } = site;
  await putRule({ repository: "acme/infra", ref: "refs/heads/main" });
  const refuse = async (claims: Record<string, unknown>, reason: RegExp) => {
    await rejects(exchange({ ...GITHUB_CLAIMS, ...claims }), (error: Error) => {
      return /no TokenExchangeRule accepts|has expired/.test(error.message) &&
        !error.message.includes('rule "');
    });
    match(site.lastEvent(), reason);
  };
  await refuse({ repository: "acme/infra-fork" }, /the claim repository is/);
  await refuse({ ref: undefined }, /the claim ref is missing/);
  await refuse({ aud: "https://github.com/acme" }, /the claim aud is/);
  await refuse({ iss: `${issuer.url}/other` }, /no rule has this issuer/);
  deepStrictEqual(issuer.requests, []);
  await refuse({ exp: Math.floor(Date.now() / 1000) - 120 }, /exp/);
  await refuse({ exp: undefined }, /missing required/);
  const genuine = await issuer.sign(GITHUB_CLAIMS);
  const other = await issuer.sign({ ...GITHUB_CLAIMS, run_id: "2" });
  const unsigned = new UnsecuredJWT({ ...GITHUB_CLAIMS, iss: issuer.url, aud: AUDIENCE })
    .setExpirationTime("5m").encode();
  for (const idToken of [genuine.replace(/[^.]+$/, other.split(".")[2] ?? ""), unsigned]) {
    strictEqual(await outcomeOf(anonymous.exchange({ idToken })), "unauthenticated");
  }
  strictEqual(issuer.requests.length, 2);
  const outcomes = await Promise.all(
    Array.from({ length: 200 }, () => outcomeOf(anonymous.exchange({ idToken: "x" }))),
  );
  deepStrictEqual(new Set(outcomes), new Set(["invalidArgument", "resourceExhausted"]));
});

Deno.test("keys are fetched again after a rotation, and only from the issuer", async () => {
  await using site = await start();
  const { server, issuer, putRule, exchange } = site;
  await putRule({ project_id: "22" }, { ca: "" });
  await rejects(exchange(GITLAB_CLAIMS), /cannot fetch the issuer's keys/);
  match(site.lastEvent(), /UnknownIssuer/);
  await putRule({ project_id: "22" });
  await exchange(GITLAB_CLAIMS);
  await issuer.rotate();
  server.skip(11_000);
  await exchange(GITLAB_CLAIMS);
  await issuer.rotate();
  server.skip(11_000);
  issuer.discovery.jwks_uri = `${issuer.url.replace("127.0.0.1", "localhost")}/other-keys`;
  await rejects(exchange(GITLAB_CLAIMS), /cannot fetch the issuer's keys/);
  match(site.lastEvent(), /on another host/);
  strictEqual(issuer.requests.length, 5);
});

Deno.test("a GitLab job is verified with inline keys, and chooses among rules", async () => {
  await using site = await start();
  const { issuer, putRule, exchange } = site;
  const offline = { ca: "", jwks: `\ufeff${issuer.jwks()}\r\n` };
  const claims = { ref_protected: "true", runner_id: "1", groups_direct: "acme/security" };
  await putRule({ namespace_path: "acme/*", ...claims }, offline, "write");
  strictEqual((await exchange(GITLAB_CLAIMS)).info?.rule, "write");
  await putRule({ sub: "project_path:acme/platform/infra:*" }, offline, "read");
  await rejects(exchange(GITLAB_CLAIMS), /the rules "read", "write" accept it/);
  strictEqual((await exchange(GITLAB_CLAIMS, "read")).info?.rule, "read");
  strictEqual((await exchange({ ...GITLAB_CLAIMS, ref_protected: "false" })).info?.rule, "read");
  deepStrictEqual(issuer.requests, []);
});

Deno.test("a rule that would admit any repository, or cannot work, is refused", async () => {
  await using site = await start();
  const open: Record<string, string>[] = [
    {},
    { ref: "refs/heads/main", environment: "prod" },
    { repository: "*" },
    { repository: "*/infra" },
    { repository: "acme*" },
    { repository_owner: "a*" },
    { project_id: "*" },
    { namespace_path: "*/platform" },
    { sub: "repo:*:ref:refs/heads/main" },
    { sub: "repo:acme*/infra:*" },
    { job_workflow_ref: "acme/shared/.github/workflows/deploy.yml@refs/heads/main" },
  ];
  for (const claims of open) await rejects(site.putRule(claims), /would admit anyone's repository/);
  const faults: [object, RegExp][] = [
    [{ issuer: site.issuer.url.replace("https", "http") }, /spec.issuer/],
    [{ audience: "" }, /spec.audience/],
    [{ account: "" }, /spec.account/],
    [{ account: "admin@example.com" }, /must name a service account/],
    [{ account: "nobody" }, /no user or service account/],
    [{ ttl: "13h" }, /spec.ttl/],
    [{ role: "Owner" }, /spec.role/],
    [{ ca: "text" }, /spec.ca/],
    [{ ca: "", jwks: '{"keys":[{"kty":"oct","k":"AA"}]}' }, /spec.jwks/],
    [{ ca: "", jwks: '{"keys":[{"kty":"RSA","n":"AA","d":"AA"}]}' }, /public keys only/],
  ];
  for (const [more, error] of faults) await rejects(site.putRule({ project_id: "1" }, more), error);
});
