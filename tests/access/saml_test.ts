// SPDX-License-Identifier: AGPL-3.0-or-later

// Signs in through an identity provider built on crewjam/saml, which shares no code with ours.

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { getAccount } from "../../access/accounts/users.ts";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { SamlLabelRule } from "../../resources/auth/label_rule.ts";
import { startSecured } from "../support/secured_server.ts";
import { compileGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

const BOB = "bob@example.org";
const OPS = "saml.omni.sidero.dev/groups/R&D ops";

type Form = Record<string, string>;

async function startProvider(cleanup: AsyncDisposableStack): Promise<string> {
  const program = await compileGo(new URL("../support/go/saml_idp/", import.meta.url), "saml_idp");
  const child = new Deno.Command(program, { stdin: "piped", stdout: "piped" }).spawn();
  cleanup.defer(() => child.stdin.close().then(() => child.status).then(() => {}));
  for await (const line of child.stdout) return new TextDecoder().decode(line).trim();
  throw new Error("The identity provider printed no URL");
}

/** Starts a sign-in, and returns the form that the provider makes the browser post. */
async function ask(browser: TestBrowser, user: Form = {}, groups: string[] = []): Promise<Form> {
  browser.cookies.clear();
  const { redirect = "" } = await browser.call("provider");
  const query = new URLSearchParams({ email: BOB, id: "1", ...user });
  for (const group of groups) query.append("group", group);
  return JSON.parse((await browser.fetch(`${redirect}&${query}`)).text);
}

/** Posts the form from the provider's page. Returns the role, or the error that the page shows. */
async function post(browser: TestBrowser, form: Form): Promise<string> {
  const posted = await browser.fetch("/saml/acs", {
    method: "POST",
    headers: { cookie: "", origin: "https://id.example.org" },
    body: new URLSearchParams(form),
  });
  const back = await browser.fetch(posted.headers.get("location") ?? "");
  const { person, problem } = await browser.view(back.headers.get("location") ?? "");
  return problem ?? person?.role ?? "";
}

async function checkRefusals(browser: TestBrowser): Promise<void> {
  const variants = {
    "other recipient": /its Recipient is/,
    "other destination": /its Destination is/,
    "other audience": /audience mismatch/,
    "other issuer": /issuer/i,
    "expired": /expired/,
    "unsigned": /signature/,
    "unknown key": /signature/,
  };
  for (const [variant, pattern] of Object.entries(variants)) {
    match(await post(browser, await ask(browser, { variant })), pattern, variant);
    strictEqual((await browser.view()).person, undefined);
  }
  const form = await ask(browser);
  const SAMLResponse = btoa(atob(form.SAMLResponse ?? "").replaceAll(BOB, "ann@example.org"));
  match(await post(browser, { ...form, SAMLResponse }), /signature/);
  const used = await ask(browser);
  strictEqual(await post(browser, used), "None");
  match(await post(browser, used), /try again/);
  const { RelayState = "" } = await ask(browser);
  match(await post(browser, { ...used, RelayState }), /InResponseTo/);
  match(await post(browser, { ...await ask(browser), SAMLResponse: "" }), /Cannot accept/);
  match(await post(browser, await ask(browser, { id: "2" })), /different user/);
  match(await post(browser, await ask(browser, { email: "" })), /auth.saml.emailAttribute/);
}

Deno.test({
  name: "SAML signs users in through an independent identity provider",
  ignore: !hasProgram("go", "version"),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const url = `${await startProvider(cleanup)}/metadata`;
    const start = async (saml: object) => {
      const auth = { enabled: true, saml, createUsers: { domains: ["Example.org"] } };
      const server = cleanup.use(await startSecured({ auth }));
      return { server, browser: cleanup.use(new TestBrowser(server)) };
    };
    const { server, browser } = await start({ url, labelRules: { memberOf: "groups" } });

    await t.step("attributes become labels, and label rules give roles", async () => {
      const { state } = await server.as("boss", "Admin");
      const spec = { matchLabels: [OPS], assignRole: "Operator", updateOnEachLogin: true };
      for (const wrong of [{ assignRole: "Auditor" }, { matchLabels: [] }, { matchLabels: [""] }]) {
        const written = createResource(state, SamlLabelRule, "a", { spec: { ...spec, ...wrong } });
        await rejects(written, /spec\.(assignRole|matchLabels)/);
      }
      await createResource(state, SamlLabelRule, "ops", { spec });
      strictEqual(await post(browser, await ask(browser, {}, ["R&D ops", "007"])), "Operator");
      deepStrictEqual(
        Object.keys(getAccount(server.state, BOB).labels).filter((key) => key.includes("/")).sort(),
        ["saml.omni.sidero.dev/groups/007", OPS],
      );
      match(await post(browser, await ask(browser, { variant: "group overage" })), /group overage/);
      strictEqual(await post(browser, await ask(browser, {}, ["007"])), "None");
    });

    await t.step("one signature by any certificate of the metadata is enough", async () => {
      for (const variant of ["signed assertion", "signed response", "next key"]) {
        strictEqual(await post(browser, await ask(browser, { variant })), "None", variant);
      }
    });

    await t.step("wrong, changed and replayed responses are refused", () => checkRefusals(browser));

    await t.step("a metadata file and transient NameIDs work", async () => {
      const metadata = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
      await Deno.writeTextFile(metadata, `\uFEFF${(await browser.fetch(url)).text}`);
      const other = (await start({ metadata })).browser;
      for (let n = 0; n < 2; n++) {
        strictEqual(await post(other, await ask(other, { id: "" })), "None");
      }
      const wrong = (await start({ url: `${url}/missing` })).browser;
      await rejects(wrong.call("provider"), /auth.saml.url.*status 404/);
    });
  },
});
