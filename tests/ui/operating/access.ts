// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { enrol } from "../../../access/accounts/testing.ts";
import { destroyAccount, findAccount, getAccount } from "../../../access/accounts/users.ts";
import { changePerson } from "../../../access/sign_in/people.ts";
import { PASSWORD } from "../../../access/sign_in/testing.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import { AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { identityOf } from "../../../resources/auth/names.ts";
import { PublicKey } from "../../../resources/auth/accounts.ts";
import { assertAccessible } from "../browser.ts";
import {
  actOn,
  confirmPreview,
  openTab,
  press,
  rowWith,
  see,
  type Steps,
  writeYaml,
} from "./page_actions.ts";

const PERSON = "dev@example.org";

function policyExpecting(role: string): string {
  return `metadata: {type: ${AccessPolicy.type}, id: access-policy}
spec:
  rules:
    - {users: [${PERSON}], clusters: [other], role: Reader}
    - {users: [${PERSON}], clusters: [one], role: Operator}
  tests:
    - {name: own, user: {name: ${PERSON}}, cluster: {name: one}, expected: {role: ${role}}}`;
}

/** Test steps for the Access page and for users with limited permissions. */
export const ACCESS_STEPS: Steps = {
  async "an old sign-in is renewed before an invitation writes anything"(ui) {
    const [identity, invited] = ["inviter@example.org", "new@example.org"];
    const page = await ui.open("/auth/", { identity });
    const age = () =>
      changePerson(ui.state, getAccount(ui.state, identity), ({ sessions }) => {
        for (const session of sessions) session.createdMs -= 11 * 60_000;
      });
    await page.getByLabel("E-mail address").fill(identity);
    await press(page, "Create a link");
    await page.goto(await page.getByText("#link=").innerText());
    await page.getByLabel(/password/i).fill(PASSWORD);
    await press(page, "Set the password");
    await see(page, "You are signed in");
    await age();
    await page.getByLabel("E-mail address").fill(identity);
    await press(page, "Create a link");
    await see(page, "Sign in again");
    await page.goto("/ui/access");
    await press(page, "Invite user");
    await page.getByLabel("E-mail address").fill(invited);
    await press(page, "Preview");
    await press(page, "Continue");
    await see(page, "You have not signed in again");
    strictEqual(findAccount(ui.state, invited), undefined);
    await page.getByLabel("Password").fill(PASSWORD);
    await press(page, "Continue");
    match(await confirmPreview(page, "Invite", "One-time link"), /#link=/);
    await page.context().close();
    for (const name of [identity, invited]) await destroyAccount(ui.state, name);
  },

  async "a user is invited, limited to one cluster, and removed"(ui, page) {
    await page.goto("/ui/access");
    await press(page, "Invite user");
    await page.getByLabel("E-mail address").fill(" Dev <DEV@example.org> ");
    await press(page, "Preview");
    const guest = await ui.open(await confirmPreview(page, "Invite", "One-time link"), {
      role: false,
    });
    await guest.getByLabel(/password/i).fill("seven tall lamps on a pier");
    await assertAccessible(guest);
    await guest.keyboard.press("Enter");
    await guest.getByRole("button", { name: "Sign out", exact: true }).waitFor();
    await actOn(page, PERSON, "Change role");
    await page.getByLabel("Role", { exact: true }).selectOption("None");
    await press(page, "Preview");
    await confirmPreview(page);

    await openTab(page, "Policy");
    await press(page, "Create policy");
    await writeYaml(page, policyExpecting("Reader"));
    await see(page, "it expects the role Reader, the rules give Operator");
    await writeYaml(page, policyExpecting("Operator"));
    await press(page, "Preview");
    await confirmPreview(page);
    await see(page, "passes");
    await assertAccessible(page);
    await openTab(page, "Users");
    await actOn(page, PERSON, "Check permissions");
    await page.getByLabel("Cluster", { exact: true }).fill("one");
    await see(page, "Operator, by rule 2");
    await assertAccessible(page);

    await guest.goto(`/ui/machines/${ui.ids[0]}?tab=services`);
    await press(rowWith(guest, "kubelet"), "Restart");
    await confirmPreview(guest, "Restart");
    await guest.goto(`/ui/machines/${ui.ids[1]}`);
    await see(guest, "You are not allowed to see this machine");
    await guest.goto("/ui/changes");
    await rowWith(guest, "tint").waitFor();
    doesNotMatch(await guest.getByRole("grid").innerText(), /MachineClasses|AccessPolicies/);

    await enrol(ui.state, PERSON, "None");
    await openTab(page, "Users");
    await actOn(page, PERSON, "One-time link");
    ok((await confirmPreview(page, "Apply", "One-time link")).startsWith(`${ui.url}/auth/`));
    await actOn(page, PERSON, "Revoke keys");
    await confirmPreview(page, "Revoke");
    await ui.until(
      "the keys are gone",
      () => listResources(ui.state, PublicKey, { identity: PERSON }).length === 0,
    );
    await actOn(page, PERSON, "Remove");
    await confirmPreview(page, "Remove");
    await guest.getByRole("heading", { name: "Sign in" }).waitFor();
    await guest.close();
  },

  async "a removed user gets the old rules again only by choice"(ui, page) {
    const preview = async (inherits: boolean): Promise<void> => {
      await page.goto("/ui/access");
      await press(page, "Invite user");
      await page.getByLabel("E-mail address").fill(PERSON);
      await page.getByLabel("Inherit existing access").setChecked(inherits);
      await press(page, "Preview");
      await see(page, /already names "dev@example.org": it has the role Operator on one/);
    };
    await preview(false);
    await page.getByRole("button", { name: "Invite", exact: true, disabled: true }).waitFor();
    await preview(true);
    await confirmPreview(page, "Invite");
    ok(findAccount(ui.state, PERSON));
    await destroyAccount(ui.state, PERSON);
  },

  async "a key that the browser made signs calls until it is revoked"(ui, page) {
    await page.goto("/ui/access");
    await press(page, "Create service account");
    await page.getByLabel("Name").fill("Pipeline");
    await press(page, "Preview");
    const whoami = `${await confirmPreview(page, "Apply", "Key")}\nbatuta ctl whoami`;
    match((await ui.shell(whoami))[1], /^pipeline@.*\(Reader\)/);
    await actOn(page, "pipeline", "Revoke this key");
    await confirmPreview(page, "Revoke");
    await see(rowWith(page, "pipeline"), "no key");
    await actOn(page, "pipeline", "Add a key");
    await press(page, "Preview");
    await confirmPreview(page);
    await see(rowWith(page, "pipeline"), "valid");
    await actOn(page, "pipeline", "Remove");
    await confirmPreview(page, "Remove");
    strictEqual(findAccount(ui.state, identityOf("pipeline")), undefined);
  },

  async "a Reader sees machines and refusals, no secrets, and can change nothing"(ui) {
    await using page = await ui.open(`/ui/machines/${ui.ids[0]}?tab=services`, { role: "Reader" });
    const isOff = (name: string) =>
      page.getByRole("button", { name, disabled: true }).first().waitFor();
    await isOff("Restart");
    await openTab(page, "Configuration");
    await see(page, "You are not allowed");
    await page.goto("/ui/add");
    await see(page, "You are not allowed to see join tokens");
    await isOff("Assign a new UUID");
    await page.goto("/ui/changes");
    await rowWith(page, "MachineClasses").click();
    await isOff("Undo");
    doesNotMatch(await page.getByRole("main").innerText(), /ConfigPatches|admin@/);
    await page.goto("/ui/access");
    await see(page, "You are not allowed to see accounts");
    await isOff("Invite user");
  },
};
