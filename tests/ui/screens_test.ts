// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

// Tests the empty, loading, failed, forbidden and offline states of every page.
// BATUTA_SCREENS=fleet,add selects pages.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { ROOT } from "../../scripts/tree.ts";
import { untilInventoried } from "../support/emulated_cluster.ts";
import { assertAccessible } from "./browser.ts";
import { runCluster, uiTest } from "./harness.ts";
import { addressOf, loadingParts, type Screen, SCREENS, untilLoaded } from "./screens.ts";
import { failReads, wordsOf } from "./failed_reads.ts";

const CHOSEN = SCREENS.filter(({ name }) =>
  Deno.env.get("BATUTA_SCREENS")?.split(",").includes(name) ?? true
);
const REASON = "<b>the disk</b> is full";
/** The server allows each account 16 tabs. */
const TABS_PER_ACCOUNT = 12;
const PATCH = JSON.stringify({
  metadata: {
    namespace: "default",
    type: "ConfigPatches.omni.sidero.dev",
    id: "first-patch",
    labels: { "omni.sidero.dev/cluster": "one" },
  },
  spec: { data: "machine: {nodeLabels: {a: b}}" },
});

async function see(page: Page, text: RegExp | string): Promise<void> {
  const main = page.getByRole("main");
  await main.getByText(text).filter({ visible: true }).first().waitFor().catch(async () => {
    throw new Error(`${text} is not in ${JSON.stringify((await main.innerText()).slice(0, 500))}`);
  });
}

/**
 * Navigates without a page load, which is much faster. Goes via a blank page to clear old content.
 */
async function go(page: Page, address: string): Promise<void> {
  const push = (to: string) =>
    page.evaluate(`history.pushState(null, "", "${to}"); dispatchEvent(new Event("popstate"))`);
  await push("/ui/nowhere");
  await see(page, "No page has this address");
  await push(address);
}

/** Makes the screen's data source slow, then fail, then succeed. Other requests are unaffected. */
async function loadWithFailure(page: Page, screen: Screen, address: string): Promise<void> {
  const { source } = screen;
  if (source === undefined) return await page.goto(address).then(() => see(page, screen.full));
  const slow = Promise.withResolvers<void>();
  const asked = page.waitForRequest((request) =>
    request.method() === "POST" && wordsOf(request).includes(source)
  );
  let isFixed = false;
  await failReads(page, source, REASON, () => slow.promise.then(() => !isFixed));
  await Promise.all([asked, page.goto(address)]);
  await loadingParts(page).first().waitFor({ state: "attached" });
  slow.resolve();
  await see(page, REASON);
  await untilLoaded(page);
  isFixed = true;
  const again = page.getByRole("button", { name: "Try again" });
  while (await again.count() > 0) {
    const button = await again.first().elementHandle();
    await button?.click();
    await button?.waitForElementState("hidden");
  }
  await see(page, screen.full);
}

async function assertLooks(page: Page): Promise<void> {
  await untilLoaded(page);
  await assertAccessible(page);
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ width: 360, height: 740 });
  await untilLoaded(page);
  await assertAccessible(page);
  // A table or code block may scroll horizontally, but no ancestor of the heading may.
  const wider = await page.evaluate(`[...document.querySelectorAll(":has(h1)")]
    .filter((part) => part.scrollWidth > part.clientWidth + 1)
    .map((part) => part.tagName + "." + part.className + " is " + part.scrollWidth + " px wide")`);
  deepStrictEqual(wider, []);
}

Deno.test("every route has a line in the table of screens", () => {
  const routes = Deno.readTextFileSync(`${ROOT}/ui/app/routes.ts`).match(/(?<=path: ")[^"]+/g) ??
    ["none"];
  const isListed = (route: string) =>
    SCREENS.some(({ path }) =>
      new RegExp(`^${route.replaceAll("*", "[^/]+")}(?:\\?|$)`).test(path)
    );
  deepStrictEqual(routes.filter((route) => !isListed(route)), []);
});

uiTest("the states of every screen", { secured: true }, async (ui, t) => {
  const each = async (state: string, check: (screen: Screen) => Promise<void>) => {
    for (const screen of CHOSEN) await t.step(`${screen.name}: ${state}`, () => check(screen));
  };
  const admin = await ui.open("/ui/");
  await each("empty", async (screen) => {
    await go(admin, addressOf(screen));
    await see(admin, screen.empty);
    await untilLoaded(admin);
    deepStrictEqual(await admin.getByText(/^Cannot load/).allInnerTexts(), []);
  });

  const [id = ""] = ui.boot({ count: 2 }).machines.map(({ uuid }) => uuid);
  await untilInventoried(ui.state, id);
  await runCluster(ui.state, [id]);
  const [code, printed] = await ui.shell(`echo '${PATCH}' | batuta ctl apply -f -`);
  strictEqual(code, 0, printed);

  const nobody = await ui.open("/ui/", { role: "None" });
  await each("forbidden", async (screen) => {
    await go(nobody, addressOf(screen, id));
    await see(nobody, screen.forbidden ?? /You are not allowed/);
  });
  await nobody.close();

  // One tab serves all screens, so that axe-core is loaded and compiled once.
  await each("accessible in both themes, and narrow", async (screen) => {
    await admin.emulateMedia({ colorScheme: "light" });
    await admin.setViewportSize({ width: 1280, height: 800 });
    await go(admin, addressOf(screen, id));
    await see(admin, screen.full);
    await assertLooks(admin);
  });
  await admin.close();

  const tabs = new Map<Screen, Page>();
  let context = admin.context();
  await each("loading, partly failed, loaded", async (screen) => {
    const at = CHOSEN.indexOf(screen);
    if (at > 0 && at % TABS_PER_ACCOUNT === 0) {
      context = (await ui.open("/healthz", { identity: `other${at}@example.org` })).context();
    }
    const page = await context.newPage();
    await loadWithFailure(page, screen, addressOf(screen, id));
    tabs.set(screen, page);
  });

  await ui.restart(async () => {
    for (const [{ name, full }, page] of tabs) {
      await t.step(`${name}: offline`, async () => {
        await page.getByText("Not connected since").waitFor();
        await see(page, full);
      });
    }
  });
  for (const [{ name, full }, page] of tabs) {
    await t.step(`${name}: connected again`, async () => {
      // The `online` event, as when a laptop wakes up, skips the reconnect backoff.
      await page.evaluate('dispatchEvent(new Event("online"))');
      await page.getByText("Not connected since").waitFor({ state: "detached" });
      await see(page, full);
    });
  }
});
