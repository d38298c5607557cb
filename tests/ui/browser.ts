// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts Chromium for UI tests, and checks pages for script errors, CSP violations, requests to
 * other origins and accessibility problems.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { type Browser, type BrowserContext, chromium, type Page } from "playwright-core";

/** The headless shell has no window interface, and needs a third of the CPU time of `chromium`. */
const PROGRAM = ["chromium-headless-shell", "chromium"]
  .flatMap((name) => (Deno.env.get("PATH") ?? "").split(":").map((folder) => `${folder}/${name}`))
  .find(existsSync);

/** Whether there is a browser to test with. */
export const HAS_BROWSER = PROGRAM !== undefined;

/** Flags that disable Chromium's own network requests. */
export const BROWSER_FLAGS: string[] = [
  ...[
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-sync",
    "--no-proxy-server",
  ],
  ...["--disable-background-networking", "--disable-component-update"],
  // Names under `.test` simulate other sites; no other host name resolves.
  "--host-resolver-rules=MAP localhost 127.0.0.1, MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/**
 * Starts Chromium. It aborts its requests when an interface of the host changes, so a browser test
 * declares `@lock host-network shared`.
 */
export function launchBrowser(flags: readonly string[] = []): Promise<Browser> {
  if (PROGRAM === undefined) throw new Error('Cannot find "chromium" on the path: install it');
  return chromium.launch({
    executablePath: PROGRAM,
    args: [...BROWSER_FLAGS, ...flags],
  });
}

/** Records script errors, Content Security Policy violations and requests to other origins. */
export async function watchForFaults(
  context: BrowserContext,
  origins: readonly string[],
  faults: string[],
): Promise<void> {
  await context.addInitScript(`addEventListener("securitypolicyviolation", (event) =>
    reportError(new Error("The policy forbids " + event.violatedDirective + " " + event.blockedURI)))`);
  context.on("weberror", (fault) => void faults.push(fault.error().stack || String(fault.error())));
  context.on("request", (request) => {
    if (!origins.includes(new URL(request.url()).origin)) {
      faults.push(`Request to another origin: ${request.url()}`);
    }
  });
}

/** Fails if axe-core finds an accessibility violation on the current page. */
export async function assertAccessible(page: Page): Promise<void> {
  if (!await page.evaluate(`"axe" in globalThis`)) {
    await page.evaluate((await import("axe-core")).default.source);
  }
  const found = await page.evaluate(`axe.run({ resultTypes: ["violations"], preload: false })
    .then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.slice(0, 3).map((node) =>
      id + ": " + node.html.slice(0, 160) + " " + node.failureSummary)))`);
  deepStrictEqual(found, []);
  const ids: string[] = await page.evaluate(
    `[...document.querySelectorAll("[id]")].map(({ id }) => id)`,
  );
  deepStrictEqual(ids.filter((id, at) => ids.indexOf(id) !== at), [], "IDs are unique");
}
