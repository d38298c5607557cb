// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests access through the Kubernetes proxy: who is allowed, as which user, and for how long. */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import * as oidc from "openid-client";
import { revokeKey } from "../../access/accounts/keys.ts";
import { destroyAccount, setRole } from "../../access/accounts/users.ts";
import { tokenIdOf } from "../../access/signature/bearer.ts";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import {
  createResource,
  listResources,
  peekResource,
  removeResource,
} from "../../lib/cosi/typed.ts";
import { KubernetesTokenService } from "../../proto/gen/batuta/kubernetes_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { IdentityLastActive } from "../../resources/auth/accounts.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterSecret, ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { CLUSTER, DEADLINE_MS } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import {
  getToken,
  type SecuredSite,
  startCluster,
  startSecuredSite,
} from "../support/secured_cluster.ts";
import { LOGOUT_ENTRY } from "../../access/signature/signed_call.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { unprotect } from "../support/unprotect.ts";

type Access = Awaited<ReturnType<typeof getToken>>;
type Ask = (access: Access, path: string, method?: string) => Promise<Response>;

const ROBOT = {
  serviceAccount: true,
  serviceAccountUser: "robot",
  serviceAccountGroups: ["system:masters"],
  serviceAccountTtl: { seconds: 3_600n },
};

/** User and groups as the cluster sees them, or the status and message of the refusal. */
async function whoIs(ask: Ask, access: Access): Promise<string> {
  const reply = await ask(access, "/apis/authentication.k8s.io/v1/selfsubjectreviews", "POST");
  const { status: { userInfo: seen }, message } = await reply.json();
  if (!reply.ok) return `${reply.status} ${message}`;
  return [seen.username, ...seen.groups].join(" ").replace(" system:authenticated", "");
}

async function givesGroupsByRole(site: SecuredSite, ask: Ask): Promise<void> {
  for (const role of ["Reader", "Auditor", "Operator", "Admin"] as const) {
    const name = `${role.toLowerCase()}@example.org`;
    const person = await site.as(name, role);
    const operates = role === "Operator" || role === "Admin";
    strictEqual(
      await whoIs(ask, await getToken(person)),
      `${name} ${operates ? "system:masters " : ""}batuta:readers`,
    );
    if (operates) {
      strictEqual(await whoIs(ask, await getToken(person, ROBOT)), "robot system:masters");
    } else await rejects(getToken(person, ROBOT), /needs the role Operator/);
    if (role !== "Admin") {
      await rejects(getToken(person, { breakGlass: true }), /needs the role Admin/);
    }
  }
  const lowKey = await site.as("admin@example.org", "Admin", { keyRole: "Reader" });
  strictEqual(await whoIs(ask, await getToken(lowKey)), "admin@example.org batuta:readers");
  await rejects(getToken(lowKey, ROBOT), /needs the role Operator/);
  await rejects(getToken(await site.as("infra-provider:p", "InfraProvider")), {
    code: "permissionDenied",
  });
  await rejects(getToken(site.connect()), { code: "unauthenticated" });
}

async function followsThePolicy(site: SecuredSite, ask: Ask): Promise<void> {
  const guest = await site.as("guest@example.org", "None");
  await rejects(getToken(guest), /needs the role Reader/);
  const rule = {
    users: ["guest@example.org"],
    clusters: [CLUSTER],
    kubernetes: { impersonate: { groups: ["shop"] } },
  };
  await createResource(site.state, AccessPolicy, ACCESS_POLICY_ID, { spec: { rules: [rule] } });
  const access = await getToken(guest);
  strictEqual(await whoIs(ask, access), "guest@example.org shop");
  await rejects(getToken(guest, {}, "other"), { code: "permissionDenied" });
  await removeResource(site.state, AccessPolicy, ACCESS_POLICY_ID);
  match(await whoIs(ask, access), /^403 .*needs the role Reader/);
}

async function endsOpenWatches(site: SecuredSite, ask: Ask): Promise<void> {
  const { state } = site;
  const ends = {
    revoked: /^401 .*revoked/,
    removed: /^401 .*account that was removed/,
    lowered: /org batuta:readers$|^403/,
    key: /^401 .*revoked/,
  };
  for (const [end, afterwards] of Object.entries(ends)) {
    const name = `${end}@example.org`;
    const person = await site.as(name, "Operator");
    const held = [
      await getToken(person),
      await getToken(person, ROBOT),
    ];
    const ids = held.map(({ token }) => tokenIdOf(token));
    const watches = await Promise.all(held.map((access) => ask(access, "/api/v1/nodes?watch=1")));
    ok(watches.every((watch) => watch.ok));
    if (end === "revoked") {
      await createClient(KubernetesTokenService, person.channel).revoke({ ids });
    } else if (end === "removed") await destroyAccount(state, name);
    else if (end === "lowered") await setRole(state, name, "Reader");
    else {await revokeKey(
        state,
        peekResource(state, KubernetesToken, ids[0] ?? "")?.spec.keyId ?? "",
      );}
    for (const watch of watches) await rejects(watch.text(), TypeError);
    for (const access of held) match(await whoIs(ask, access), afterwards);
  }
  for (const isLogout of [true, false]) {
    const person = await site.as(`logout-${isLogout}@example.org`, "Operator");
    const robot = await getToken(person, ROBOT);
    const publicKeyId = peekResource(state, KubernetesToken, tokenIdOf(robot.token))?.spec
      .issuerKeyId ?? "";
    await createClient(AuthService, person.channel).revokePublicKey({ publicKeyId }, {
      metadata: isLogout ? { [LOGOUT_ENTRY]: "1" } : {},
    });
    strictEqual(/^401/.test(await whoIs(ask, robot)), !isLogout);
  }
  const brief = await getToken(await site.as("ci", "Operator"), {
    ...ROBOT,
    serviceAccountTtl: { nanos: 1e6 },
  });
  await within(
    DEADLINE_MS,
    "it expires",
    async () => /^401 .*expired at/.test(await whoIs(ask, brief)),
  );
}

async function keepsTokensApart(site: SecuredSite, ask: Ask): Promise<void> {
  const [reader, operator] = [
    await site.as("own@example.org", "Reader"),
    await site.as("ci", "Operator"),
  ];
  const [own, other] = [await getToken(reader), await getToken(operator, ROBOT)];
  const [ownId, otherId] = [tokenIdOf(own.token), tokenIdOf(other.token)];
  const tokens = createClient(KubernetesTokenService, reader.channel);
  deepStrictEqual(Object.keys((await tokens.list({})).tokens), [ownId]);
  await rejects(tokens.list({ cluster: "typo" }), { code: "notFound" });
  await rejects(tokens.revoke({ ids: [ownId, otherId] }), { code: "notFound" });
  match(await whoIs(ask, own), /^own@/);
  match(await whoIs(ask, { ...own, token: otherId }), /^401/);
  ok(!Deno.inspect(listResources(site.state, KubernetesToken)).includes(own.token.slice(0, 20)));
  await createClient(KubernetesTokenService, operator.channel).revoke({ ids: [ownId] });
  match(await whoIs(ask, own), /^401 .*batuta ctl kubeconfig/);
  await rejects(
    getToken(operator, {
      serviceAccount: true,
      serviceAccountUser: "system:x",
      serviceAccountGroups: ["a\r\nb"],
      grantType: "x",
    }),
    /grant type.*"system:".*a group.*ttl/,
  );
}

async function bindsTokensToOneCluster(site: SecuredSite, ask: Ask): Promise<void> {
  const operator = await site.as("ci", "Operator");
  const create = async (): Promise<void> => {
    const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
    await createResource(site.state, Cluster, "two", { spec });
    await within(
      DEADLINE_MS,
      "it has its UUID and secrets",
      () => [ClusterUUID, ClusterSecret].every((type) => peekResource(site.state, type, "two")),
    );
  };
  await rejects(getToken(operator, {}, "two"), { code: "notFound" });
  await create();
  const access = await getToken(operator, {}, "two");
  match(await whoIs(ask, access), /^503 Cluster "two" has no control plane/);
  await unprotect(site.state, "two");
  await removeResource(site.state, Cluster, "two");
  await within(DEADLINE_MS, "it is gone", () => !peekResource(site.state, Cluster, "two"));
  await create();
  match(await whoIs(ask, access), /^401 .*was removed/);
}

/** Imitates `kubectl oidc-login` with the kubeconfig's flags, using a certified OIDC client. */
async function signsInByOidc(site: SecuredSite, ask: Ask, client: Deno.HttpClient): Promise<void> {
  using browser = new TestBrowser(site);
  await browser.useLink(site.adminLink?.reveal() ?? "", "first@example.org");
  const person = await site.as("first@example.org", "Admin");
  const { kubeconfig } = await person.management.kubeconfig({}, { metadata: { context: CLUSTER } });
  const flag = (name: string): string =>
    new RegExp(`--oidc-${name}=(\\S+)`).exec(new TextDecoder().decode(kubeconfig))?.[1] ?? "";
  const config = await oidc.discovery(
    new URL(flag("issuer-url")),
    flag("client-id"),
    undefined,
    oidc.None(),
    {
      [oidc.customFetch]: (url, init) => fetch(url, { ...init as RequestInit, client }),
      execute: [oidc.enableNonRepudiationChecks],
    },
  );
  const pkceCodeVerifier = oidc.randomPKCECodeVerifier();
  const { headers } = await browser.fetch(
    oidc.buildAuthorizationUrl(config, {
      redirect_uri: "http://localhost:8000/",
      scope: `${flag("extra-scope")} openid`,
      state: "s",
      nonce: "n",
      code_challenge: await oidc.calculatePKCECodeChallenge(pkceCodeVerifier),
      code_challenge_method: "S256",
    }).href,
  );
  const { redirect = "" } = await browser.answer(headers.get("location") ?? "");
  const checks = { pkceCodeVerifier, expectedState: "s", expectedNonce: "n" };
  const { id_token: token = "" } = await oidc.authorizationCodeGrant(
    config,
    new URL(redirect),
    checks,
  );
  match(
    await whoIs(ask, { ...await getToken(person), token }),
    /^first@example.org system:masters/,
  );
}

async function leavesTraces(site: SecuredSite, ask: Ask): Promise<void> {
  const name = "traced@example.org";
  const access = await getToken(await site.as(name, "Operator"), ROBOT);
  const isActive = () =>
    Promise.resolve(peekResource(site.state, IdentityLastActive, name) !== undefined);
  await within(DEADLINE_MS, "the call is noted", isActive);
  await removeResource(site.state, IdentityLastActive, name);
  await whoIs(ask, access);
  await within(DEADLINE_MS, "the use of the token is noted", isActive);
  await setRole(site.state, name, "Reader");
  match(await whoIs(ask, access), /^403/);
  const { management } = await site.as("auditor@example.org", "Auditor");
  const types = await Array.fromAsync(
    management.readAuditLog({ search: tokenIdOf(access.token) }),
    ({ auditLog }) => JSON.parse(new TextDecoder().decode(auditLog)).event_type,
  );
  deepStrictEqual(types, ["create", "k8s_access", "refusal"]);
}

Deno.test("the Kubernetes proxy", async (test) => {
  await using site = await startSecuredSite();
  await using _cluster = await startCluster(site);
  using client = Deno.createHttpClient({ caCerts: [site.caPem ?? ""] });
  const ask: Ask = ({ url, token }, path, method = "GET") =>
    fetch(url + path, {
      client,
      method,
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(DEADLINE_MS),
    });
  await test.step("accepts a token of the OIDC issuer", () => signsInByOidc(site, ask, client));
  await test.step("assigns groups by role", () => givesGroupsByRole(site, ask));
  await test.step("follows the access policy", () => followsThePolicy(site, ask));
  await test.step("ends tokens and their open watches", () => endsOpenWatches(site, ask));
  await test.step("lists and revokes tokens by owner", () => keepsTokensApart(site, ask));
  await test.step("records the use of a token, and its refusal", () => leavesTraces(site, ask));
  await test.step("rejects a deleted cluster's token", () => bindsTokensToOneCluster(site, ask));
});
