// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that an installed executable serves the web interface. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { PLUGIN_ARCHIVE } from "../../server/ui/files.ts";
import { startProgram } from "../support/sign_in_server.ts";
import { HAS_BROWSER, launchBrowser } from "../ui/browser.ts";

/** Loads the page at an address, its files, the plug-in and the manual. */
export async function fetchInterface(url: string): Promise<void> {
  const get = async (path: string): Promise<Uint8Array> => {
    const reply = await fetch(new URL(path, url));
    const bytes = await reply.bytes();
    strictEqual(reply.status, 200, path);
    return bytes;
  };
  const files = new TextDecoder().decode(await get("/")).match(/\/ui\/files\/[^"]+/g) ?? [];
  ok(files.length >= 3);
  for (const path of files) ok((await get(path)).length > 0, path);
  match(String(gunzipSync(await get(`/ui/files/${PLUGIN_ARCHIVE}`))), /registerSidebarEntry/);
  match(new TextDecoder().decode(await get("/ui/help/soul-stack/testing")), /<h1 /);
}

/** Starts a lab and opens the address that it prints; in a browser too, where there is one. */
export async function visitLab(
  command: readonly string[],
  env: Record<string, string> = {},
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const options = [
    "--no-download",
    "--no-cluster",
    "--no-kubernetes",
    "--machines",
    "0",
    "--api-bind",
    "127.0.0.1:0",
  ];
  const lab = startProgram(cleanup, [...command, "lab", ...options], env);
  const url = await lab.prints(/(?<=^web interface: )http\S+\/ui\//m);
  await fetchInterface(url).catch(async (cause) => {
    throw new Error((await lab.stop()).errors, { cause });
  });
  if (!HAS_BROWSER) return;
  const page = await cleanup.use(await launchBrowser()).newPage();
  await page.goto(url);
  await page.getByText(/No machine/).first().waitFor({ timeout: 120_000 });
}
