// SPDX-License-Identifier: AGPL-3.0-or-later
// @lock host-network shared

// Tests sign-in, redirects and cross-site protection of the web interface in a real browser.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { PASSWORD } from "../../access/sign_in/testing.ts";
import { PERMISSIONS } from "../../cli/runtime_flags.js";
import { ROOT } from "../../scripts/tree.ts";
import { startServerProcess } from "../support/server_process.ts";
import { fetchInterface, visitLab } from "../install/web_interface.ts";
import { startUi, uiTest } from "./harness.ts";
import { fullTest } from "../support/full_tier.ts";

const ANN = "ann@example.org";

uiTest("signing in redirects to the requested page", { secured: true }, async (ui, t) => {
  const page = await ui.open(ui.server.adminLink?.reveal() ?? "", { role: false });
  const click = (name: string, on = page) => on.getByRole("button", { name, exact: true }).click();
  const enter = async (button: string) => {
    await page.getByLabel("E-mail address").fill(ANN);
    await page.getByLabel(/password/i).fill(PASSWORD);
    await click(button);
  };
  const view = `${ui.url}/ui/machines?q=cluster:a%26b`;

  await t.step("the first Admin goes on to the fleet, and no script sees the cookie", async () => {
    await enter("Set the password");
    await click("Open the fleet");
    await page.getByText("No machine has connected").waitFor();
    strictEqual(await page.evaluate("document.cookie"), "");
  });

  await t.step("signing out in one tab sends the other to sign in, and back", async () => {
    await page.goto(view);
    await page.getByText(/No machine/).first().waitFor();
    const other = await page.context().newPage();
    await other.goto("/auth/");
    await click("Sign out", other);
    await enter("Sign in");
    await page.waitForURL((url) => url.href === view);
  });

  await t.step("a link opened without a cookie redirects to sign-in, and back", async () => {
    await page.goto("/healthz");
    await page.context().clearCookies();
    await page.goto(view);
    await enter("Sign in");
    await page.waitForURL((url) => url.href === view);
  });

  await t.step("the redirect after sign-in stays on this site", async () => {
    for (
      const next of ["//other.test/ui/", "https://other.test/ui/", "@other.test", "javascript:1"]
    ) {
      await page.goto(`/auth/?next=${encodeURIComponent(next)}`);
      await page.getByRole("heading", { name: "You are signed in" }).waitFor();
    }
  });
});

uiTest("a server without accounts rejects cross-site requests", {}, async (ui, t) => {
  const rebound = ui.url.replace("127.0.0.1", "rebound.test");
  const local = ui.url.replace("127.0.0.1", "localhost");
  const page = await ui.open(local, { origins: [rebound, local] });
  const call = (base: string) =>
    page.evaluate<string>(`fetch("${base}/cosi.resource.State/List", {
      method: "POST", headers: { "content-type": "application/grpc-web+proto" }, body: new Uint8Array(5),
    }).then((reply) => reply.text(), String)`);

  await t.step("its page works under the name localhost", async () => {
    await page.getByText("No machine has connected").waitFor();
  });

  await t.step("another site cannot call it, cross-origin or by DNS rebinding", async () => {
    strictEqual((await page.goto(`${rebound}/ui/`))?.status(), 403);
    match(await call(""), /grpc-status: 7\s+.*another origin/);
    match(await call(ui.url), /Failed to fetch/);
  });

  await t.step("a link on that site opens the page", async () => {
    await page.evaluate(`location.assign("${ui.url}/ui/")`);
    await page.getByText("No machine has connected").waitFor();
  });

  await t.step("injected markup cannot run scripts", async () => {
    // Use a page outside the harness, which treats every CSP violation as a failure.
    const own = await page.context().browser()?.newPage();
    ok(own);
    await own.goto(`${ui.url}/ui/`);
    const seen = await own.evaluate(`new Promise((resolve) => {
      globalThis.ran = resolve;
      addEventListener("securitypolicyviolation", (event) => resolve(event.effectiveDirective));
      document.body.innerHTML = '<img src="/ui/files/none.svg" onerror="ran(true)">';
    })`);
    strictEqual(seen, "script-src-attr");
  });
});

Deno.test("ui.enabled: false disables all pages and files", async () => {
  await using ui = await startUi({ config: { ui: { enabled: false } } });
  for (const path of ["/ui/", "/ui/files/index.html"]) {
    const reply = await fetch(ui.url + path);
    deepStrictEqual([reply.status, await reply.text()], [
      404,
      "The web interface is off (ui.enabled)\n",
    ]);
  }
});

fullTest(
  "a server run from source builds its UI after dropping the permission to run programs",
  async () => {
    await using server = await startServerProcess({ settings: { ui: { enabled: true } } });
    await fetchInterface(`http://127.0.0.1:${server.apiPort}`);
  },
);

fullTest(
  "a lab run from source serves its UI at the address that it prints",
  () => visitLab([Deno.execPath(), "run", ...PERMISSIONS, `${ROOT}/main.ts`]),
);
