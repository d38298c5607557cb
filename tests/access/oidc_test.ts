// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { createAccount, getAccount } from "../../access/accounts/users.ts";
import { fieldsOf, PASSWORD, TestBrowser } from "../../access/sign_in/testing.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { SamlLabelRule } from "../../resources/auth/label_rule.ts";
import { ANN_CLAIMS, followRedirects, startWithProvider } from "../support/oidc_provider.ts";
import { ANN } from "../support/sign_in_server.ts";

/** Starts a login at the provider, and returns the callback URL that it redirects to. */
async function setOut(visitor: TestBrowser, page = ""): Promise<string> {
  visitor.cookies.clear();
  const { redirect = "" } = await visitor.call("provider", fieldsOf(page));
  return await followRedirects(visitor, redirect, /\/oidc\/consume\?/);
}

/** Completes the login. Returns the signed-in user and role, or the error that the page shows. */
async function comeBack(visitor: TestBrowser, address: string): Promise<string> {
  const { person, problem } = await visitor.view(
    await followRedirects(visitor, address, /\/auth\/(\?|$)/),
  );
  return problem ?? `${person?.identity} ${person?.role}`;
}

async function signIn(visitor: TestBrowser, page = ""): Promise<string> {
  return await comeBack(visitor, await setOut(visitor, page));
}

Deno.test("OIDC admits only a user with an account, a verified address and the same subject as before", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, desk } = await startWithProvider(cleanup, {
    scopes: ["groups"],
    labelClaims: ["groups"],
  });
  using ann = new TestBrowser(server);
  match(await signIn(ann), /has no account here/);
  strictEqual(await signIn(ann, server.link), `${ANN} Admin`);
  await rejects(ann.call("set-password", { password: PASSWORD }), /needs a link from an Admin/);
  for (const groups of [["dev", "ops"], ["ops"]]) {
    desk.claims = { ...ANN_CLAIMS, email: "Ann@Example.org", groups };
    strictEqual(await signIn(ann), `${ANN} Admin`);
    deepStrictEqual(
      Object.keys(getAccount(server.state, ANN).labels).filter((key) => key.startsWith("oidc.")),
      groups.map((group) => `oidc.batuta.altlinux.org/groups/${group}`),
    );
  }
  const refused = [
    [{ ...ANN_CLAIMS, email_verified: false }, /has not verified/],
    [{ ...ANN_CLAIMS, sub: "2" }, /linked to a different user/],
    [{ ...ANN_CLAIMS, email: "ci@serviceaccount.omni.sidero.dev" }, /address of a user/],
    [{ sub: "1" }, /sent no e-mail address/],
    [undefined, /access_denied/],
  ] as const;
  for (const [claims, pattern] of refused) {
    desk.claims = claims;
    match(await signIn(ann), pattern);
    strictEqual((await ann.view()).person, undefined);
  }
});

Deno.test("OIDC creates a user only for a verified address, with the role of a group", async () => {
  await using cleanup = new AsyncDisposableStack();
  const labels = ["oidc.batuta.altlinux.org/groups/ops"];
  const { server, desk } = await startWithProvider(cleanup, {
    scopes: ["groups"],
    labelClaims: ["groups"],
    allowUnverifiedEmail: true,
    createUsers: { labels },
  });
  const spec = { matchLabels: labels, assignRole: "Operator", updateOnEachLogin: true };
  await createResource(server.state, SamlLabelRule, "ops", { spec });
  using ann = new TestBrowser(server);
  desk.claims = { ...ANN_CLAIMS, groups: ["ops"], email_verified: false };
  match(await signIn(ann), /has no account here/);
  for (const [group, role] of [["ops", "Operator"], ["dev", "None"]]) {
    desk.claims = { ...ANN_CLAIMS, groups: [group] };
    strictEqual(await signIn(ann), `${ANN} ${role}`);
  }
  const sources = { src1: { endpoint: "https://graph.example.org/getMemberObjects" } };
  const overages = [{ _claim_names: { groups: "src1" }, _claim_sources: sources }, {
    hasgroups: true,
  }];
  for (const overage of overages) {
    desk.claims = { ...ANN_CLAIMS, ...overage };
    match(await signIn(ann), /group overage/);
  }
  desk.claims = ANN_CLAIMS;
  strictEqual(await signIn(ann), `${ANN} None`);
});

Deno.test("OIDC takes Entra ID's xms_edov in place of email_verified", async () => {
  await using cleanup = new AsyncDisposableStack();
  const createUsers = { domains: ["example.org"] };
  const { server, desk } = await startWithProvider(cleanup, { hasFullIdToken: true, createUsers });
  using ann = new TestBrowser(server);
  for (const more of [{}, { xms_edov: false }, { xms_edov: true, email_verified: false }]) {
    desk.claims = { sub: "1", email: ANN, ...more };
    match(await signIn(ann), /has not verified.*xms_edov/);
  }
  desk.claims = { sub: "1", email: ANN, xms_edov: true };
  strictEqual(await signIn(ann), `${ANN} None`);
});

Deno.test("OIDC accepts a callback once, and only for the browser and login that started it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, desk } = await startWithProvider(cleanup, {
    localAccounts: false,
    allowUnverifiedEmail: true,
  });
  desk.claims = { sub: "1", email: ANN };
  await createAccount(server.state, { identity: ANN, role: "Reader" });
  using ann = new TestBrowser(server);
  using other = new TestBrowser(server);
  await rejects(ann.signIn(ANN), /Error: 4(04|15)/);
  const foreign = await setOut(ann);
  match(await comeBack(other, foreign), /another browser/);
  const mixed = new URL(await setOut(other));
  mixed.searchParams.set("code", fieldsOf(foreign).code ?? "");
  match(await comeBack(other, mixed.href), /invalid_grant/);
  const answer = await setOut(ann);
  strictEqual(await comeBack(ann, answer), `${ANN} Reader`);
  match(await comeBack(ann, answer), /try again/);
});

Deno.test("OIDC reports a wrong secret and an unreachable provider; passwords still work", async () => {
  await using cleanup = new AsyncDisposableStack();
  const wrong = await startWithProvider(cleanup, { secret: "wrong" });
  match(await signIn(cleanup.use(new TestBrowser(wrong.server))), /clientId with this secret/);
  const { server, stop } = await startWithProvider(cleanup);
  await stop();
  using ann = new TestBrowser(server);
  await rejects(ann.call("provider"), /503 .*auth.oidc.issuer/);
  await ann.useLink(server.link, ANN);
});
