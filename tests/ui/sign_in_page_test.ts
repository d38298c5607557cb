// SPDX-License-Identifier: AGPL-3.0-or-later
// @lock host-network shared

// The sign-in page in Chromium. BATUTA_SCREENSHOTS names a directory for a picture of each screen.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import type { Page } from "playwright-core";
import { createAccount } from "../../access/accounts/users.ts";
import { PASSWORD } from "../../access/sign_in/testing.ts";
import { generateKey } from "../../access/signature/new_key.ts";
import { connectTo } from "../../cli/ctl/connect.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startWithProvider } from "../support/oidc_provider.ts";
import { ANN } from "../support/sign_in_server.ts";
import { HAS_BROWSER, launchBrowser } from "./browser.ts";

const BOB = "bob@example.org";
const MARKUP = '<img src=x onerror="document.title=1"> tool';

/** A page that trusts the server's certificate, reaches no other host, and has a device for passkeys. */
async function openPage(cleanup: AsyncDisposableStack, home: string): Promise<Page> {
  const { publicKey } = new X509Certificate(await Deno.readTextFile(`${home}/api/server.pem`));
  const pin = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" }));
  const trust = `--ignore-certificate-errors-spki-list=${pin.digest("base64")}`;
  const browser = await launchBrowser([trust]);
  cleanup.defer(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 720, height: 600 } });
  page.setDefaultTimeout(60_000);
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("WebAuthn.enable");
  await devtools.send("WebAuthn.addVirtualAuthenticator", {
    options: {
      protocol: "ctap2",
      transport: "internal",
      hasResidentKey: true,
      hasUserVerification: true,
      isUserVerified: true,
    },
  });
  return page;
}

/** User actions on a page, and the script and CSP errors that occur meanwhile. */
function personAt(page: Page) {
  const faults: string[] = [];
  page.on("pageerror", ({ message }) => faults.push(message));
  page.on("console", (line) => /Policy|Trusted/.test(line.text()) && faults.push(line.text()));
  const lost: string[] = [];
  page.on("requestfailed", (request) => lost.push(`${request.failure()?.errorText}`));
  return {
    faults,
    click: (name: string) => page.getByRole("button", { name, exact: true }).click(),
    type: (label: string, text: string) => page.getByLabel(label).fill(text),
    async see(text: string, picture?: string): Promise<void> {
      await page.getByText(text).waitFor().catch(async (cause) => {
        const body = await page.innerText("body");
        throw new Error(`"${text}" is not in: ${body} ${faults} ${lost}`, { cause });
      });
      const folder = Deno.env.get("BATUTA_SCREENSHOTS");
      if (!folder || picture === undefined) return;
      await page.screenshot({ path: `${folder}/${picture}.png`, fullPage: true, caret: "initial" });
    },
  };
}

Deno.test({
  name: "people set up, sign in and confirm in a browser: by passkey, password and OIDC",
  ignore: !HAS_BROWSER,
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const { server } = await startWithProvider(cleanup);
    const page = await openPage(cleanup, server.home);
    const { click, type, see, faults } = personAt(page);

    // Opened under another host name, the page redirects to the advertised one.
    await page.goto(server.link.replace("localhost", "127.0.0.1"), { waitUntil: "commit" });
    await see("Set up an Admin", "link");
    strictEqual(
      await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"),
      "h2",
    );
    await type("E-mail address", ANN);
    await click("Use a passkey instead");
    await see(`${ANN} · Admin`);
    deepStrictEqual([page.url(), await page.evaluate("document.cookie")], [
      `${server.url}/auth/`,
      "",
    ]);
    await click("Remove");
    await see("Cannot remove your last way");
    await createAccount(server.state, { identity: BOB, role: "Reader" });
    await type("E-mail address", BOB);
    await click("Create a link");
    await see("#link=", "account");
    const link = await page.getByText("#link=").innerText();

    await click("Sign out");
    await see("New here");
    await page.goto(`${server.url}/auth/?next=${encodeURIComponent("/ui/machines?q=a")}`);
    await click("Continue with Example");
    await page.waitForURL(`${server.url}/ui/machines?q=a`);
    await page.goto(`${server.url}/auth/`);

    const channel = cleanup.adopt(await connectTo(server.url, server.caPem), (it) => it.close());
    const auth = createClient(AuthService, channel);
    for (const way of ["Sign in with a passkey", "Continue with Example"]) {
      await click("Sign out");
      await see("New here");
      const key = await generateKey({ name: MARKUP, email: ANN, lifetimeMs: 4 * 3_600_000 });
      const publicKey = { pgpData: new TextEncoder().encode(key.publicKey) };
      const { loginUrl, publicKeyId } = await auth.registerPublicKey({
        publicKey,
        identity: { email: ANN },
      });
      await page.goto(loginUrl);
      await click(way);
      await see(MARKUP, "question");
      strictEqual(await page.locator("img").count(), 0);
      await click("Confirm");
      await see("You can close this tab");
      await auth.awaitPublicKeyConfirmation({ publicKeyId });
    }

    await page.emulateMedia({ colorScheme: "dark" });
    await page.setViewportSize({ width: 360, height: 600 });
    await page.goto(link);
    await type("New password", PASSWORD);
    await page.keyboard.press("Enter");
    await click("Add a passkey");
    await see("Passkey added");
    await click("Sign out");
    await see("New here");
    await type("E-mail address", BOB);
    await type("Password", "not the password");
    await click("Sign in");
    await see("password is wrong", "sign_in");
    await type("Password", PASSWORD);
    await click("Sign in");
    await see(`${BOB} · Reader`);
    deepStrictEqual(faults, []);
    const refusal = await page.evaluate("document.body.innerHTML = '<b>'").catch(String);
    match(String(refusal), /TrustedHTML/);
  },
});
