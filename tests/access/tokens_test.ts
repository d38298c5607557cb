// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { createAccount } from "../../access/accounts/users.ts";
import { GITHUB_CLAIMS, GITLAB_CLAIMS, startIssuer } from "../../access/tokens/testing_issuer.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { connectJson } from "../support/json_api.ts";
import { batutaCommand } from "../support/program.ts";
import { startSecured } from "../support/secured_server.ts";

Deno.test("ctl creates, uses, exchanges and revokes bearer tokens", async () => {
  await using server = await startSecured();
  await using issuer = await startIssuer();
  const admin = { OMNI_SERVICE_ACCOUNT_KEY: (await server.as("root", "Admin")).serviceKey };
  let errors = "";
  const ctl = async (env: Record<string, string>, line: string, input = "") => {
    const child = batutaCommand({
      args: ["ctl", ...line.split(" ")],
      env: { ...env, BATUTA_ENDPOINT: server.endpoint, XDG_CONFIG_HOME: "/nonexistent" },
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    await new Blob([input]).stream().pipeTo(child.stdin);
    const { success, stdout, stderr } = await child.output();
    errors = new TextDecoder().decode(stderr);
    return success ? new TextDecoder().decode(stdout) : errors;
  };
  match(await ctl(admin, "serviceaccount create ci --role Operator --no-key"), /created/);
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  const made = JSON.parse(
    await ctl(admin, "serviceaccount token create ci -r Reader --cluster a,b -o json"),
  );
  deepEqual([made.account, made.role, made.clusters], ["ci", "Reader", ["a", "b"]]);
  equal(errors, 'batuta: the token is limited to cluster "b", which does not exist\n');
  const bearer = { ...admin, BATUTA_TOKEN: `${made.token}\r\n` };
  match(await ctl(bearer, "user list"), /has None with this token, which is limited to a, b/);

  const rule = (id: string, claims: string) => `
metadata: { namespace: default, type: TokenExchangeRules.batuta.altlinux.org, id: ${id} }
spec:
  issuer: ${issuer.url}
  audience: ${server.endpoint}
  claims: { ${claims} }
  account: ci
  jwks: '${issuer.jwks()}'
`;
  const rules = [
    rule("github", "repository_owner_id: 4711"),
    rule("gitlab", "project_id: 22, ref_protected: true"),
  ].join("---");
  match(await ctl(admin, "apply -f -", rules), /gitlab.*created/);
  match(await ctl(admin, "apply -f -", rules), /gitlab.*unchanged/);
  const idToken = await issuer.sign({ ...GITLAB_CLAIMS, aud: server.endpoint });
  match(
    await ctl({ BATUTA_ID_TOKEN: idToken }, "serviceaccount token exchange"),
    /^batuta_sa_\w+\n$/,
  );
  const reply = await fetch(`${server.endpoint}/api/v1/rpc/batuta.TokenService/Exchange`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ idToken }),
  });
  match((await reply.json()).token, /^batuta_sa_/);

  await using runner = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const query = new URL(request.url).searchParams;
      ok(request.headers.get("authorization") === "Bearer of-the-job" && query.has("api-version"));
      const aud = query.get("audience") ?? "";
      return Response.json({ value: await issuer.sign({ ...GITHUB_CLAIMS, aud }) });
    },
  );
  const token = await ctl({
    ACTIONS_ID_TOKEN_REQUEST_URL: `http://127.0.0.1:${runner.addr.port}/token?api-version=2.0`,
    ACTIONS_ID_TOKEN_REQUEST_TOKEN: "of-the-job",
  }, "serviceaccount token exchange");
  match(await ctl({ BATUTA_TOKEN: token }, "whoami"), /ci.*Operator/s);

  equal(
    await ctl(admin, `serviceaccount token revoke ${made.token}`),
    `token ${made.id} revoked\n`,
  );
  match(await ctl(bearer, "whoami"), /the bearer token is unknown/);
  const table = await ctl(admin, "serviceaccount token list ci");
  match(table, /valid .* repo:acme\/infra:ref:refs\/heads\/main/);
  doesNotMatch(table, new RegExp(`batuta_sa_|${made.id}`));
});

Deno.test("an Admin's token gets no sign-in link, cluster export or recovery key", async () => {
  await using server = await startSecured();
  await createAccount(server.state, { identity: "root", role: "Admin" });
  const { channel } = await server.as("ann@example.com", "Admin");
  const { token } = await createClient(TokenService, channel).create({ account: "root" });
  const api = connectJson(server.endpoint, { authorization: `Bearer ${token}` });
  await api.expect(200, "POST /rpc/batuta.TokenService/List");
  const requests = {
    "SignInService/CreateLink": { identity: "ann@example.com" },
    "ClusterExportService/Export": { cluster: "a" },
    "DiskEncryptionService/GetRecoveryKey": { cluster: "a" },
  };
  for (const [method, body] of Object.entries(requests)) {
    await api.refuses(403, /with a bearer token/, `POST /rpc/batuta.${method}`, body);
  }
});
