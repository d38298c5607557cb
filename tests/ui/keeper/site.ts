// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A Keeper with PostgreSQL and Redis, its agents, a service and a browser. With
 * `BATUTA_UI_PICTURES=FOLDER`, each inspected screen is saved in both themes and at two widths.
 *
 * @module
 */

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import type { Locator, Page } from "playwright-core";
import { SoulprintFactsSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import { buildKeeperPage, buildManual, compress } from "../../../scripts/build_ui.ts";
import { sourceOf } from "../../../server/ui/files.ts";
import { createKeeperUi } from "../../../server/ui/keeper.ts";
import {
  enrol,
  GATE,
  serviceFiles,
  shell,
  soulDocument,
  startAgent,
  untilOnline,
} from "../../keeper/agents.ts";
import type { Stack } from "../../keeper/harness.ts";
import { byRest } from "../../keeper/operator.ts";
import { TIMINGS } from "../../keeper/site.ts";
import { assertAccessible, launchBrowser, watchForFaults } from "../browser.ts";

/** Markup, a terminal escape and a change of the writing direction, and how a page shows them. */
export const HOSTILE = "<img src=x onerror=alert(1)>\u001b[31m\u202e";
export const SHOWN = "<img src=x onerror=alert(1)>\\u001b[31m\\u202e";

export const SIDS = ["web-1.example.org", "web-2.example.org", "web-3.example.org"] as const;

const TEXT = { type: "string" };

/** One field of each type, and each kind of rule. */
const EVERY_INPUT = {
  domain: { type: "string", format: "fqdn", required: true, description: "The name of the site" },
  workers: { type: "integer", min: 1, max: 64, default: 4 },
  ratio: { type: "number", exclusive_min: 0 },
  tls: { type: "boolean", default: false },
  certificate: { type: "string", required_when: "input.tls" },
  level: { type: "string", enum: ["debug", "info"], default: "info" },
  admin_word: { type: "string", secret: true, vault_scope: "secret/services/*" },
  users: {
    type: "array",
    max_items: 2,
    items: {
      type: "object",
      additional_properties: false,
      properties: {
        email: { ...TEXT, format: "email", required: true },
        admin: { type: "boolean" },
      },
    },
  },
  limits: { type: "object", additional_properties: { type: "integer" } },
};

function file(name: string, path: string, content: string, keys: object = {}): object {
  const params = { path: `\${ state.root }/\${ soulprint.self.sid }/${path}`, content };
  return { name, module: "core.file.present", params, ...keys };
}

function shopFiles(folder: string): Record<string, string> {
  const params = { path: "${ input.root }/${ soulprint.self.sid }", parents: true };
  return serviceFiles({
    create: {
      create: true,
      input: { root: { ...TEXT, required: true, pattern: "/.+" } },
      state_changes: [{ set: "root", value: "${ input.root }" }],
      tasks: [{ name: "Create the folder", module: "core.directory.present", params }],
    },
    converge: {
      description: "Publishes the notice",
      input: { text: { ...TEXT, required: true, prefill_from_state: "state.text" } },
      state_changes: [{ set: "text", value: "${ input.text }" }],
      tasks: [
        file("Write the notice", "notice.txt", "${ input.text }\n"),
        file("Write a page", "${ item }.html", "${ item }\n", {
          loop: { items: ["home", "cart"] },
        }),
      ],
    },
    configure: {
      input: EVERY_INPUT,
      tasks: [file("Write the word", "word.txt", "${ input.admin_word }")],
    },
    deploy: {
      tasks: [
        shell(`Fetch ${HOSTILE}`, folder, 'echo "got $H"; echo password=hunter2; echo slow >&2'),
        shell("Wait for the load balancer", folder, `echo hidden; ${GATE}`, { no_log: true }),
        shell("Check the health", folder, '! cat "$H.broken" 2>/dev/null'),
      ],
    },
  }, { name: "shop", state_schema: { type: "object", properties: { root: TEXT, text: TEXT } } });
}

function trustFlagOf(certFile: string): string {
  const { publicKey } = new X509Certificate(Deno.readTextFileSync(certFile));
  const key = publicKey.export({ type: "spki", format: "der" });
  return `--ignore-certificate-errors-spki-list=${
    createHash("sha256").update(key).digest("base64")
  }`;
}

export type Site = Awaited<ReturnType<typeof openKeeperPage>>;

/**
 * Starts a Keeper without hosts or services, and opens its sign-in page. With `tls`, the browser
 * accepts that certificate, and no other.
 */
export async function openKeeperPage(stack: Stack, tls?: { cert: string; key: string }) {
  const files = sourceOf(async () =>
    compress(new Map([...await buildKeeperPage(), ...await buildManual()]))
  );
  const openUi = () => createKeeperUi(files, stack.log);
  const overrides = { ...TIMINGS, ...tls && { listen: { openapi: { tls } } } };
  const { url, fleet } = await stack.startKeeper("keeper-1", overrides, openUi);
  const browser = await launchBrowser(tls && [trustFlagOf(tls.cert)]);
  stack.defer(() => browser.close());
  const context = await browser.newContext({
    baseURL: url,
    viewport: { width: 1360, height: 850 },
  });
  context.setDefaultTimeout(Number(Deno.env.get("BATUTA_UI_WAIT_MS") ?? 60_000));
  const faults: string[] = [];
  await watchForFaults(context, [url], faults);
  context.on("request", (request) => {
    if (/eyJ[\w-]+\.[\w-]+\./.test(request.url())) faults.push("A URL contains a token");
  });
  const page = await context.newPage();
  await page.goto("/", { timeout: 300_000 });
  return {
    ...stack,
    url,
    page,
    faults,
    openUi,
    admin: byRest(url, stack.token),
    registerShop: () => stack.register("shop", shopFiles(stack.folder)),
    /** Starts the agent of a host, and returns a function that stops it. */
    async addHost(sid: string, covens: string[], hostname = sid.replace(/\..*/, "")) {
      const facts = create(SoulprintFactsSchema, {
        sid,
        hostname,
        os: { family: "debian", distro: "debian", version: "12", arch: "amd64", pkgMgr: "apt" },
        kernel: { release: "6.1.0-28-amd64" },
        cpu: { count: 4, model: hostname === HOSTILE ? HOSTILE : "AMD EPYC 7313" },
        memory: { totalMb: 8192n },
        network: { primaryIp: `192.0.2.${10 + Number(/\d/.exec(sid))}` },
      });
      await enrol(stack, fleet, sid, covens);
      const stop = startAgent(stack, soulDocument(stack, sid, [fleet.ports]), {
        collectFacts: () => Promise.resolve(facts),
      });
      await untilOnline(fleet, sid);
      return stop;
    },
  };
}

export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name, exact: true });
}

export function field(within: Page | Locator, label: string): Locator {
  return within.getByLabel(label, { exact: true }).and(
    ("page" in within ? within.page() : within).locator("input,select,textarea"),
  );
}

export function region(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

/** Waits until an element contains a text. */
export function shows(locator: Locator, text: string | RegExp): Promise<void> {
  return locator.filter({ hasText: text }).first().waitFor();
}

export function openMenuItem(page: Page, name: string): Promise<void> {
  return page.getByRole("navigation", { name: "Main" }).getByRole("link", { name }).click();
}

export async function signIn(page: Page, token: string): Promise<void> {
  await field(page, "Token").fill(token);
  await page.keyboard.press("Enter");
}

/** Checks that a screen is accessible, has loaded, and has not turned text into markup. */
export async function inspect(page: Page, name: string): Promise<void> {
  await page.locator(".loading").first().waitFor({ state: "detached" });
  await assertAccessible(page);
  strictEqual(await page.locator("img").count(), 0);
  deepStrictEqual((await page.locator("body").textContent())?.match(/\p{Cf}/gu), null);
  const folder = Deno.env.get("BATUTA_UI_PICTURES");
  if (folder === undefined) return;
  for (const width of [390, 1360]) {
    await page.setViewportSize({ width, height: 850 });
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({
        path: `${folder}/${name}-${width}-${colorScheme}.png`,
        caret: "initial",
      });
    }
  }
}
