// SPDX-License-Identifier: AGPL-3.0-or-later

/** The web interface with 10,000 machines in chromium without a GPU, and its cost to the server. @module */

import { type Browser, chromium, type Page } from "playwright-core";
import { systemClock } from "../../lib/base/clock.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { endChild } from "../support/child_process.ts";
import { BROWSER_FLAGS } from "../ui/browser.ts";
import { median, report, sized } from "./figures.ts";
import { type LineProcess, startProgram } from "./line_process.ts";
import { measureTabs } from "./ui_tabs.ts";

const FRAMES_MS = sized(3_000, 2_000);
const FURTHER_TABS = sized(5, 3);
const MIB = 2 ** 20;
const GRID = `document.querySelector("[role=grid]")`;

/**
 * A page script that records when the map is drawn, which happens once all machines have loaded.
 */
const NOTE_COMPLETE = `globalThis.complete = new Promise((resolve) => {
  const look = () => document.querySelector("canvas")
    ? requestAnimationFrame(() => setTimeout(() => resolve(performance.now())))
    : requestAnimationFrame(look);
  look();
})`;

/** Starts Chromium as a plain child. Playwright would detach it from this process's priority. */
async function startBrowser(cleanup: AsyncDisposableStack): Promise<Browser> {
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => poll(() => Deno.removeSync(path, { recursive: true })),
  );
  const args = [
    ...BROWSER_FLAGS,
    "--headless",
    "--no-sandbox",
    "--disable-dev-shm-usage",
    "--remote-debugging-port=0",
    `--user-data-dir=${home}`,
    "about:blank",
  ];
  const child = new Deno.Command("chromium", { args, stdout: "null", stderr: "null" }).spawn();
  cleanup.defer(async () => void await endChild(child, "SIGTERM"));
  const port = await poll(() => {
    const written = /^\d+(?=\n)/.exec(Deno.readTextFileSync(`${home}/DevToolsActivePort`));
    if (written === null) throw new Error("Chromium has not written its debugging port");
    return written[0];
  });
  return cleanup.adopt(
    await chromium.connectOverCDP(`http://127.0.0.1:${port}`),
    (browser) => browser.close(),
  );
}

/** Opens the Fleet page with an empty cache, and measures its load times. */
async function openFleet(browser: Browser, server: LineProcess, url: string) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  const [name = "", value = ""] = String(await server.ask(["cookie"])).split("=");
  await page.context().addCookies([{ name, value, url }]);
  await page.addInitScript(NOTE_COMPLETE);
  // Let the new window finish starting, so that this is not measured.
  await systemClock.sleep(1_500);
  await page.goto(`${url}/ui/`);
  const completeMs = Number(await page.evaluate("complete"));
  const firstMs = Number(
    await page.evaluate(`performance.getEntriesByName("first-contentful-paint")[0].startTime`),
  );
  return { page, firstMs, completeMs };
}

async function scriptMib(page: Page): Promise<number> {
  const session = await page.context().newCDPSession(page);
  await session.send("HeapProfiler.collectGarbage");
  return (await session.send("Runtime.getHeapUsage")).usedSize / MIB;
}

async function measureFrames(page: Page, name: string, eachFrame = ""): Promise<void> {
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const busyMs = async () =>
    1000 *
    ((await session.send("Performance.getMetrics")).metrics.find(({ name }) =>
      name === "TaskDuration"
    )?.value ?? NaN);
  await systemClock.sleep(1_000);
  const before = await busyMs();
  const times = await page.evaluate<number[]>(`new Promise((resolve) => {
    const times = [];
    requestAnimationFrame(function frame(now) {
      times.push(now);
      ${eachFrame};
      now - times[0] < ${FRAMES_MS} ? requestAnimationFrame(frame) : resolve(times);
    });
  })`);
  const gaps = times.slice(1).map((time, at) => time - (times[at] ?? 0)).sort((a, b) => a - b);
  report(`${name}: 95 % of frames within`, gaps[Math.floor(gaps.length * 0.95)] ?? NaN, "ms");
  if (eachFrame === "") {
    report(`${name}: main thread`, 100 * (await busyMs() - before) / FRAMES_MS, "%");
  }
  await session.detach();
}

/** Measures the time from each user action until the table's new rows are laid out. */
async function measureActions(page: Page, name: string, actions: readonly string[]): Promise<void> {
  const times: number[][] = actions.map(() => []);
  for (let round = 0; round < 7; round++) {
    for (const [at, action] of actions.entries()) {
      await systemClock.sleep(150);
      times[at]?.push(
        await page.evaluate<number>(`new Promise((resolve) => {
        const start = performance.now();
        new MutationObserver((_, observer) => {
          observer.disconnect();
          document.body.offsetHeight;
          resolve(performance.now() - start);
        }).observe(${GRID}, { subtree: true, childList: true, attributeFilter: ["aria-rowcount", "aria-sort"] });
        ${action};
      })`),
      );
    }
  }
  report(`${name}, the slowest of ${actions.length}`, Math.max(...times.map(median)), "ms");
  report(
    `${name}, the slowest first use in a page`,
    Math.max(...times.map(([first = NaN]) => first)),
    "ms",
  );
}

async function measurePage(page: Page, server: LineProcess): Promise<void> {
  const elements = () => page.evaluate<number>(`document.querySelectorAll("*").length`);
  await server.ask(["churn", 500]);
  await measureFrames(page, "map, 500 changes a second");
  const ofMap = await elements();
  await page.getByRole("button", { name: "Show as a table" }).click();
  await page.getByRole("grid").waitFor();
  await measureFrames(page, "table, 500 changes a second");
  await server.ask(["rest"]);
  await measureFrames(page, "table, scrolling a screen each frame", `${GRID}.scrollTop += 700`);
  report("elements in the document", Math.max(ofMap, await elements()), "");
  await page.evaluate(`${GRID}.scrollTop = 0`);
  await measureActions(
    page,
    "sort",
    [0, 1, 3, 5].map((at) =>
      `${GRID}.querySelectorAll("[role=columnheader] button")[${at}].click()`
    ),
  );
  await page.getByLabel("Filter machines").focus();
  await measureActions(
    page,
    "filter",
    ["fra", "site=ams", "talos<1.13", "!connected", ""].map((text) =>
      `document.activeElement.value = "${text}"; document.activeElement.dispatchEvent(new Event("input", { bubbles: true }))`
    ),
  );
  report("script memory, 10,000 machines", await scriptMib(page), "MiB");
}

async function withServer(
  count: number,
  measure: (server: LineProcess, url: string) => Promise<void>,
): Promise<void> {
  Deno.env.set(
    "DENO_V8_FLAGS",
    [Deno.env.get("DENO_V8_FLAGS"), "--expose-gc"].filter(Boolean).join(),
  );
  const server = startProgram("./ui_server.ts");
  try {
    await measure(server, String(await server.ask(["fill", count])));
  } finally {
    await server.stop();
  }
}

const cleanup = new AsyncDisposableStack();
try {
  const browser = await startBrowser(cleanup);
  await withServer(10_000, async (server, url) => {
    // Warm up: the first page of a new profile waits for fonts and browser processes.
    const other = await browser.newPage();
    await other.goto(`${url}/auth/`);
    await other.screenshot();
    await other.close();
    const memory = Number(await server.ask(["memory"]));
    const first = await openFleet(browser, server, url);
    await first.page.close();
    report("10,000 machines complete, the server's first tab", first.completeMs, "ms");
    report(
      "server, all tabs together: memory",
      (Number(await server.ask(["memory"])) - memory) / MIB,
      "MiB",
    );
    const further = [];
    while (further.length < FURTHER_TABS - 1) {
      const load = await openFleet(browser, server, url);
      await load.page.close();
      further.push(load);
    }
    const { page, ...last } = await openFleet(browser, server, url);
    further.push(last);
    report("first content", median([first, ...further].map(({ firstMs }) => firstMs)), "ms");
    report(
      "10,000 machines complete, a further tab",
      median(further.map(({ completeMs }) => completeMs)),
      "ms",
    );
    await measurePage(page, server);
    await page.close();
    await measureTabs(server, url);
  });
  for (const count of sized([50_000], [])) {
    await withServer(count, async (server, url) => {
      report(
        "script memory, 50,000 machines",
        await scriptMib((await openFleet(browser, server, url)).page),
        "MiB",
      );
    });
  }
} finally {
  await cleanup.disposeAsync();
}
