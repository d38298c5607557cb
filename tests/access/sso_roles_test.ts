// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import {
  createAccount,
  destroyAccount,
  findAccount,
  getAccount,
  setRole,
} from "../../access/accounts/users.ts";
import { reloadPrincipal } from "../../access/permissions/principal.ts";
import type { Assertion } from "../../access/sign_in/provider.ts";
import type { NewUsers } from "../../access/sign_in/role_rules.ts";
import { createResource, listResources, removeResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { SamlLabelRule } from "../../resources/auth/label_rule.ts";
import { ANN } from "../support/sign_in_server.ts";
import { startSignInPages } from "./sign_in_site.ts";

const BOB = "bob@example.org";

function label(group: string): string {
  return `oidc.batuta.altlinux.org/groups/${group}`;
}

/** Starts a site whose provider asserts whatever `signIn` is given. */
async function startSso(cleanup: AsyncDisposableStack, createUsers: Partial<NewUsers> = {}) {
  let next: Promise<Assertion>;
  const site = await startSignInPages(cleanup, {
    name: "Company",
    route: "/oidc/consume",
    stateParameter: "state",
    begin: (state) => Promise.resolve({ url: `/oidc/consume?state=${state}`, finish: () => next }),
  }, createUsers);
  const rules = [
    ["admins", [label("admins")], "Admin", true],
    ["ops", [label("ops"), `!${label("interns")}`], "operator", true],
    ["staff", [label("CN=All Staff,DC=example")], "Reader", false],
  ] as const;
  for (const [id, [...matchLabels], assignRole, updateOnEachLogin] of rules) {
    const spec = { matchLabels, assignRole, updateOnEachLogin };
    await createResource(site.state, SamlLabelRule, id, { spec });
  }
  /** Returns the user's role, or the error that the page shows. */
  const signIn = async (email: string, groups: string[], more: Partial<Assertion> = {}) => {
    const labels = Object.fromEntries(groups.map((group) => [label(group), ""]));
    const user = { issuer: "company", subject: email, email, isVerified: true, labels };
    next = Promise.resolve({ ...user, ...more });
    const browser = site.visitor();
    let { redirect: address = "" } = await browser.call("provider");
    for (let n = 0; n < 2; n++) {
      address = (await browser.fetch(address)).headers.get("location") ?? "";
    }
    const { person, problem } = await browser.view(address);
    return problem ?? person?.role ?? "";
  };
  return { ...site, signIn };
}

Deno.test("an account is created only for a verified address in a listed domain and group", async () => {
  await using cleanup = new AsyncDisposableStack();
  match(await (await startSso(cleanup)).signIn(BOB, ["admins"]), /has no account here: ask/);
  const site = await startSso(cleanup, { domains: ["example.org"], labels: [label("dev")] });
  match(await site.signIn(BOB, ["dev"], { isVerified: false }), /has not verified/);
  match(await site.signIn(BOB, ["admins"]), /createUsers.labels/);
  for (const email of ["bob@myexample.org", "bob@a.example.org", "bob@example.org.test"]) {
    match(await site.signIn(email, ["dev"]), /createUsers.domains/);
    strictEqual(findAccount(site.state, email), undefined);
  }
  strictEqual(findAccount(site.state, BOB), undefined);
  strictEqual(await site.signIn("Bob@Example.org", ["dev"]), "None");
  const created = site.events.filter(({ type }) => type === "create");
  deepStrictEqual(created.map(({ resourceId }) => resourceId), [BOB]);
});

Deno.test("a first sign-in gets the rules for a future account, but not those of a deleted one", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSso(cleanup, { domains: ["example.org"] });
  const rules = [{ users: [BOB, ANN], clusters: ["prod"], role: "Operator" }];
  await createResource(site.state, AccessPolicy, ACCESS_POLICY_ID, { spec: { rules } });
  strictEqual(await site.signIn(BOB, []), "None");
  await destroyAccount(site.state, BOB);
  match(await site.signIn("Bob@Example.org", []), /a deleted account of this name: ask an Admin/);
  strictEqual(findAccount(site.state, BOB), undefined);
  await createAccount(site.state, { identity: BOB, role: "None", inheritAccess: true });
  strictEqual(await site.signIn(BOB, []), "None");
});

Deno.test("each sign-in updates the role, also of earlier sessions and keys", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSso(cleanup, { domains: ["example.org"] });
  await createAccount(site.state, { identity: ANN, role: "Admin" });
  strictEqual(await site.signIn(BOB, ["CN=All Staff,DC=example", "ops", "admins"]), "Admin");
  await enrol(site.state, BOB, "None");
  const session = getAccount(site.state, BOB);
  const key = { ...session, keyId: listResources(site.state, PublicKey)[0]?.metadata.id ?? "" };
  match(await site.signIn(BOB, [], { subject: "other" }), /different user/);
  strictEqual(getAccount(site.state, BOB).role, "Admin");
  for (const [groups, role] of [["ops", "Operator"], ["ops interns", "Reader"]] as const) {
    strictEqual(await site.signIn(BOB, groups.split(" ")), role);
    for (const principal of [session, key]) {
      strictEqual(reloadPrincipal(site.state, principal, Date.now()).role, role);
    }
  }
  deepStrictEqual(
    site.events.filter(({ type }) => type === "update").map(({ principal }) => principal?.role),
    ["Admin", "Operator", "Reader"],
  );
});

Deno.test("rules never lower a role that an Admin set, or demote the last Admin", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSso(cleanup);
  await createAccount(site.state, { identity: BOB, role: "None" });
  strictEqual(await site.signIn(BOB, ["CN=All Staff,DC=example"]), "None");
  strictEqual(await site.signIn(BOB, ["admins"]), "Admin");
  strictEqual(await site.signIn(BOB, []), "Admin");
  ok(JSON.stringify(site.events).includes("keep the role of the last Admin"));
  await createAccount(site.state, { identity: ANN, role: "Admin" });
  strictEqual(await site.signIn(ANN, ["ops"]), "Admin");
  strictEqual(await site.signIn(BOB, ["ops"]), "Operator");
  await setRole(site.state, BOB, "Reader");
  strictEqual(await site.signIn(BOB, []), "Reader");
});

Deno.test("a user whose groups are unknown is refused only if a rule reads them", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSso(cleanup, { domains: ["example.org"] });
  const overage = { unknownLabels: [label("")] };
  await createAccount(site.state, { identity: ANN, role: "Admin" });
  match(await site.signIn(BOB, [], overage), /group overage.*Groups assigned to the application/);
  strictEqual(findAccount(site.state, BOB), undefined);
  strictEqual(await site.signIn(BOB, ["admins"]), "Admin");
  match(await site.signIn(BOB, [], overage), /group overage/);
  strictEqual(getAccount(site.state, BOB).role, "Admin");
  strictEqual(await site.signIn(ANN, [], overage), "Admin");
  for (const id of ["admins", "ops"]) await removeResource(site.state, SamlLabelRule, id);
  strictEqual(await site.signIn(BOB, [], overage), "None");
  const userGroups = { staff: { users: [{ labelSelectors: [`!${label("interns")}`] }] } };
  const rules = [{ users: ["group/staff"], clusters: ["prod"], role: "Operator" }];
  await createResource(site.state, AccessPolicy, ACCESS_POLICY_ID, { spec: { userGroups, rules } });
  match(await site.signIn(BOB, [], overage), /group overage/);
});

Deno.test("a user who can sign in without the provider gets no role from groups", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSso(cleanup, { domains: ["example.org"] });
  strictEqual(await site.signIn(BOB, ["ops"]), "Operator");
  strictEqual((await (await site.signedIn(BOB)).view()).person?.role, "None");
  strictEqual(await site.signIn(BOB, ["ops"]), "None");
});
