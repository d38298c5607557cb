// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the steps of `controls_test.ts` share. @module */

import { deepStrictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import { putResource } from "../../../lib/cosi/typed.ts";
import type { ClusterWorld } from "../../../lab/world.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { assertAccessible } from "../browser.ts";
import type { Ui } from "../harness.ts";

/** The cluster "one" with two workers, the empty cluster "two", and an Admin's page. */
export interface Fixture {
  readonly ui: Ui;
  readonly page: Page;
  /** The emulated Kubernetes of "one". */
  readonly cluster: ClusterWorld;
  readonly t: Deno.TestContext;
}

/**
 * Pauses or resumes the cluster, whose rollouts do not watch a changed control plane. They do not
 * probe the pod network either, or the steps' wrong `clusterDNS` values would be rolled back.
 */
export function setPause({ state }: Ui, isPaused: boolean): Promise<void> {
  const spec = {
    controlPlaneWatch: "0s",
    skippedProbes: ["network"],
    ...isPaused && { pause: {} },
  };
  return putResource(state, ClusterMaintenance, { id: "one", spec });
}

const WIDER_THAN_WINDOW = `[...document.querySelectorAll(":has(h1), dialog, .dialog-body")]
  .filter((part) => part.scrollWidth > part.clientWidth + 1).map((part) => part.className)`;

/**
 * Checks that a screen is accessible and fits a phone. With `BATUTA_UI_PICTURES`, saves pictures of
 * it in both themes and at both widths into that folder.
 */
export async function inspect(page: Page, name: string): Promise<void> {
  const folder = Deno.env.get("BATUTA_UI_PICTURES");
  await assertAccessible(page);
  for (const [width, height] of [[390, 844], [1440, 900]] as const) {
    await page.setViewportSize({ width, height });
    await page.evaluate(
      "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
    );
    for (const colorScheme of folder ? ["dark", "light"] as const : []) {
      await page.emulateMedia({ colorScheme });
      const path = `${folder}/${name}-${width}-${colorScheme}.png`;
      await page.screenshot({ path, caret: "initial" });
    }
    deepStrictEqual(await page.evaluate(WIDER_THAN_WINDOW), [], `${name} at ${width} px`);
  }
}
