// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

// Tests the pod and event pages with 5,000 pods. `BATUTA_UI_PICTURES=FOLDER` saves their screens.

import { ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { assertAccessible } from "./browser.ts";
import { uiTest } from "./harness.ts";
import { untilLoaded } from "./screens.ts";

const PICTURES = Deno.env.get("BATUTA_UI_PICTURES");
const CRASH =
  'level=info msg="connecting"\nlevel=error msg="<img src=x> \u001b[2J no \u001b[31mdatabase"';

async function look(page: Page, name: string): Promise<void> {
  await untilLoaded(page);
  await assertAccessible(page);
  if (PICTURES === undefined) return;
  for (const [width, height] of [[390, 844], [1280, 800]] as const) {
    await page.setViewportSize({ width, height });
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await untilLoaded(page);
      await page.screenshot({ path: `${PICTURES}/${name}-${width}-${colorScheme}.png` });
    }
  }
}

uiTest("a failing pod is found among 5,000, with its log and events", {
  machines: 1,
  cluster: true,
  secured: true,
}, async (ui, t) => {
  const [cluster] = ui.fleet.world.clusters().values();
  const deploy = (namespace: string, name: string, replicas: number, more = {}) =>
    cluster?.pods.deploy({ namespace, name, replicas, onControlPlanes: true, ...more });
  deploy("shop", "cart", 1, { sidecars: ["proxy"], crashesWith: CRASH });
  deploy("search", "indexer", 5_000 - (cluster?.pods.list().length ?? 0));
  const page = await ui.open("/ui/clusters/one");
  const tab = (name: string) => page.getByRole("tab", { name }).click();
  await untilLoaded(page);

  await t.step("the first page appears", async () => {
    await tab("Workloads");
    await page.getByText("Showing the first 500 pods of 5,000").waitFor();
  });
  await look(page, "pods");
  await t.step("a filter searches all pods", async () => {
    await page.getByLabel("Only unhealthy").check();
    await page.getByText("Showing 1 of 5,000 pods").waitFor();
  });
  await t.step("only the visible rows are rendered", async () => {
    await page.getByLabel("Only unhealthy").uncheck();
    await page.getByText("Showing 5,000 pods").waitFor();
    ok(await page.getByRole("grid", { name: "Pods" }).getByRole("row").count() < 60);
  });

  await page.getByLabel("Namespace").fill("shop");
  await page.getByText("Showing 1 pod").waitFor();
  await page.getByRole("link", { name: /^cart-/ }).click();
  const log = page.getByRole("log");
  await log.getByText("<img src=x>").waitFor();
  strictEqual(await log.locator("img").count(), 0);
  ok(!(await log.innerText()).includes("\u001b"));
  await look(page, "pod");
  await page.getByLabel("Previous run").check();
  await log.getByText("no database").waitFor();
  await page.getByLabel("Previous run").uncheck();
  await page.getByLabel("Container", { exact: true }).selectOption("proxy");
  await log.getByText("running for").first().waitFor();
  const lines = await log.getByText("running for").count();
  await log.getByText("running for").nth(lines).waitFor();
  await tab("Events");
  await page.getByText("Back-off restarting failed container cart").waitFor();

  await page.getByRole("link", { name: "one", exact: true }).last().click();
  await page.getByRole("tab", { name: "Workloads" }).waitFor();
  await t.step("the newest of all events is first", async () => {
    await tab("Events");
    await page.getByText("5,001 events", { exact: true }).waitFor();
    await page.getByRole("list", { name: "Events" }).getByRole("listitem").first()
      .getByText("BackOff", { exact: true }).waitFor();
  });
  await look(page, "events");
  await page.getByLabel("Node", { exact: true }).fill("elsewhere");
  await page.getByText("No events match").waitFor();

  const reader = await ui.open("/ui/clusters/one?tab=workloads", { role: "Reader" });
  await reader.getByText('User "reader@example.org" cannot').waitFor();
  await look(reader, "forbidden");
});
