// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { scrypt } from "@noble/hashes/scrypt.js";
import {
  createAccount,
  destroyAccount,
  getAccount,
  setLabels,
  setRole,
} from "../../access/accounts/users.ts";
import { linkUrl, writeHostLink } from "../../access/sign_in/host_link.ts";
import { createPasswords } from "../../access/sign_in/passwords.ts";
import { findPerson, forgetRemovedPeople } from "../../access/sign_in/people.ts";
import { PASSWORD, TestBrowser } from "../../access/sign_in/testing.ts";
import { createResource, listResources } from "../../lib/cosi/typed.ts";
import { LABEL_USER_ID, SignIn } from "../../resources/auth/accounts.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { ANN, startWithTls } from "../support/sign_in_server.ts";
import { startSignInPages } from "./sign_in_site.ts";

const BOB = "bob@example.org";

async function whoIs(visitor: TestBrowser): Promise<string | undefined> {
  return (await visitor.view()).person?.identity;
}

Deno.test("the page is served over TLS in HTTP/1.1 and HTTP/2, and refuses cross-site calls", async () => {
  await using cleanup = new AsyncDisposableStack();
  const server = await startWithTls(cleanup);
  await cleanup.use(new TestBrowser(server)).useLink(server.link, ANN);
  for (const http2 of [false, true]) {
    using ann = new TestBrowser(server, { http1: !http2, http2 });
    strictEqual((await ann.fetch("/")).headers.get("location"), "/auth/");
    const policy = (await ann.fetch("/auth/")).headers.get("content-security-policy") ?? "";
    match(policy, /^default-src 'none'; script-src 'self';.* frame-ancestors 'none'/);
    const body = JSON.stringify({ email: " Ann@Example.ORG ", password: PASSWORD });
    const json = { "content-type": "application/json" };
    const own = { ...json, origin: server.url };
    const { headers } = await ann.fetch("/auth/api/password", {
      method: "POST",
      headers: own,
      body,
    });
    match(headers.get("set-cookie") ?? "", /^__Host-.*; Path=\/; HttpOnly; SameSite=Lax; Secure$/);
    const foreign = [json, { ...own, origin: "null" }, { ...own, origin: `${server.url}0` }, {
      ...own,
      "content-type": "text/plain",
    }];
    for (const headers of foreign) {
      for (const action of ["password", "sign-out", "confirm"]) {
        const { status } = await ann.fetch(`/auth/api/${action}`, {
          method: "POST",
          headers,
          body,
        });
        strictEqual(status, 403);
      }
    }
    strictEqual((await ann.fetch("/auth/api/sign-out")).status, 405);
    strictEqual(await whoIs(ann), ANN);
  }
});

Deno.test("a link of each kind works once, even when used concurrently, and expires", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const ofHost = () => linkUrl(site.url, writeHostLink(site.directory, "", site.clock.nowMs()));
  const kinds = [
    [() => site.links.createFirst() ?? "", 60, ANN, "Admin"],
    [() => site.invite(BOB), 72 * 60, BOB, "Reader"],
    [ofHost, 60, BOB, "Admin"],
  ] as const;
  for (const [make, minutes, email, role] of kinds) {
    const old = await make();
    site.pass(minutes);
    match((await site.visitor().view(old)).problem ?? "", /has expired/);
    const [replaced, link] = [await make(), await make()];
    site.pass(minutes - 1);
    await rejects(site.visitor().useLink(replaced, email), /replaced/);
    await rejects(site.visitor().useLink(link, email, "short"), /12 to 1024 characters/);
    await rejects(site.visitor().useLink(link, "boss"), /address of a user/);
    const both = await Promise.allSettled([1, 2].map(() => site.visitor().useLink(link, email)));
    deepStrictEqual(both.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
    strictEqual(findPerson(site.state, email)?.account.role, role);
  }
  const link = ofHost();
  await Deno.chmod(site.directory, 0o777);
  await rejects(site.visitor().useLink(link, BOB), /other users of the host can write/);
});

Deno.test("an obsolete link is refused, and using a link revokes all earlier credentials", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const first = site.links.createFirst() ?? "";
  await createAccount(site.state, { identity: ANN, role: "Admin" });
  await rejects(site.visitor().useLink(first, BOB), /401/);
  const bob = await site.signedIn(BOB);
  await rejects(bob.call("create-link", { email: ANN }), /needs the role Admin/);
  const link = await site.invite(BOB);
  strictEqual(await whoIs(bob), BOB);
  await rejects(site.visitor().useLink(link, ANN), /is for "bob@example.org"/);
  await site.visitor().useLink(link, BOB, "crème brûlée à midi");
  strictEqual(await whoIs(bob), undefined);
  await rejects(bob.signIn(BOB), /wrong/);
  await bob.signIn(BOB, "crème brûlée à midi".normalize("NFD"));
  const late = await site.invite(ANN);
  await setRole(site.state, "boss", "Operator");
  await rejects(site.visitor().useLink(late, ANN), /401/);
});

Deno.test("a session ends by time, by signing out, by a new password and with its user", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const [bob, other] = [await site.signedIn(BOB), site.visitor()];
  site.pass(8 * 60 - 1);
  await rejects(bob.call("set-password", { password: PASSWORD }), /last 10 minutes/);
  site.pass(1);
  strictEqual(await whoIs(bob), undefined);
  for (const action of ["set-password", "sign-out-everywhere"]) {
    await Promise.all([bob.signIn(BOB), other.signIn(BOB)]);
    await bob.call(action, { password: PASSWORD });
    strictEqual(await whoIs(other), undefined);
  }
  await bob.signIn(BOB);
  for (const [name, value] of bob.cookies) other.cookies.set(name, value);
  await other.call("sign-out");
  strictEqual(await whoIs(bob), undefined);
  await bob.signIn(BOB);
  await destroyAccount(site.state, BOB);
  await createAccount(site.state, { identity: BOB, role: "Admin" });
  strictEqual(await whoIs(bob), undefined);
  await rejects(bob.signIn(BOB), /wrong/);
  await forgetRemovedPeople(site.state);
  deepStrictEqual(listResources(site.state, SignIn), []);
});

Deno.test("state and audit log hold no secret, and the password hash matches an independent scrypt", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const bob = await site.signedIn(BOB);
  await rejects(bob.signIn(PASSWORD, BOB), /wrong/);
  const secrets = [PASSWORD, await site.invite(BOB), ...bob.cookies.values()];
  const record = findPerson(site.state, BOB)?.record;
  for (const secret of secrets) {
    ok(!JSON.stringify([record, site.events]).includes(secret.slice(-43)));
  }
  ok(site.events.some(({ type, principal }) => type === "sign_in" && principal?.identity === BOB));
  ok(site.events.some(({ type }) => type === "refusal"));
  const [salt = "", hash] = record?.passwordHash.split("$").slice(4) ?? [];
  strictEqual(
    hash,
    Buffer.from(scrypt(PASSWORD, salt, { N: 32768, r: 8, p: 3 })).toString("base64url"),
  );
});

Deno.test("wrong passwords are rate-limited for all names alike, except from a user's usual address", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  await site.signedIn(BOB);
  const { prove } = createPasswords(site);
  for (const email of [BOB, "nobody@example.org"]) {
    for (let n = 1; n <= 10; n++) await rejects(prove(email, "", `2001:db8::${n}`), /is wrong/);
    await rejects(prove(email.toUpperCase(), PASSWORD, "192.0.2.1"), /for this account/);
  }
  await rejects(prove(ANN, PASSWORD, "2001:db8::ffff"), /from this address: try again in 3 s/);
  await prove(BOB, PASSWORD, "::ffff:127.0.0.1");
  site.pass(1);
  await prove(BOB, PASSWORD, "192.0.2.1");
});

Deno.test("calls with malformed fields are refused with a reason, and too many with 429", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const bob = await site.signedIn(BOB);
  const ceremonies = [["passkey-options", "add-passkey"], [
    "passkey-challenge",
    "passkey",
  ]] as const;
  for (const odd of [null, 7, [], "\0", { id: {}, response: { attestationObject: "oA" } }]) {
    const fields = { email: odd, password: odd, link: odd, confirm: odd, identity: BOB };
    for (const action of ["use-link", "set-password", "confirm", "create-link"]) {
      await rejects(bob.call(action, fields), /Error: 40\d \{"problem"/);
    }
    for (const [begin, end] of ceremonies) {
      const sent = { ...await bob.call(begin), passkey: odd };
      await rejects(bob.call(end, sent), /Cannot accept the passkey/);
      await rejects(bob.call(end, sent), /challenge was used/);
    }
  }
  site.pass(1);
  for (let n = 0; n < 200; n++) await bob.view();
  await rejects(bob.view(), /429/);
});

Deno.test("a provider may answer as SAML does: by a POST that carries no cookie", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup, {
    name: "Company",
    route: "POST /auth/acs",
    stateParameter: "RelayState",
    begin: (state) =>
      Promise.resolve({
        url: state,
        finish: (answer) =>
          Promise.resolve({
            issuer: "company",
            subject: "1",
            email: answer.get("who") ?? "",
            isVerified: true,
            labels: {},
          }),
      }),
  });
  await site.invite(BOB);
  const bob = site.visitor();
  const { redirect: state = "" } = await bob.call("provider");
  const body = new URLSearchParams({ RelayState: state, who: BOB });
  const { headers } = await site.visitor().fetch("/auth/acs", { method: "POST", body });
  await bob.fetch(headers.get("location") ?? "");
  strictEqual(await whoIs(bob), BOB);
});

Deno.test("signing out everywhere ends a person's own Kubernetes tokens, and no others", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, signedIn } = await startSignInPages(cleanup);
  const bob = await signedIn(BOB);
  const own = findPerson(state, BOB)?.account.userId ?? "";
  const tokens = [["ann", "other", ""], ["bob", own, ""], ["pipeline", own, "ci"]] as const;
  for (const [id, userId, user] of tokens) {
    const labels = { [LABEL_USER_ID]: userId };
    await createResource(state, KubernetesToken, id, { labels, spec: { userId, user } });
  }
  await bob.call("sign-out-everywhere");
  const left = listResources(state, KubernetesToken).map(({ metadata }) => metadata.id);
  deepStrictEqual(left, ["ann", "pipeline"]);
});

Deno.test("the links that an Admin has made end with the Admin's logins; those of others stay", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const ann = await site.signedIn(ANN);
  await setRole(site.state, ANN, "Admin");
  await createAccount(site.state, { identity: BOB, role: "Admin" });
  const other = await site.invite("eva@example.org");
  for (const action of ["set-password", "sign-out-everywhere"]) {
    const made = await Promise.all([ANN, BOB].map((email) => ann.call("create-link", { email })));
    await ann.call(action, { password: PASSWORD });
    for (const { url } of made) strictEqual((await site.visitor().view(url)).link, undefined);
  }
  ok((await site.visitor().view(other)).link);
});

Deno.test("using a link removes the groups that an identity provider had assigned", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSignInPages(cleanup);
  const link = await site.invite(BOB);
  await setLabels(site.state, BOB, { "oidc.batuta.altlinux.org/groups/ops": "" });
  await site.visitor().useLink(link, BOB);
  deepStrictEqual(Object.keys(getAccount(site.state, BOB).labels), [LABEL_USER_ID]);
});
