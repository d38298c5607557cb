// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps for the S3 backup store and for offline bundles. @module */

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { Page } from "playwright-core";
import type { Bucket } from "../../../adapters/backups/s3_client.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { DISTRIBUTIONS, kubernetesRepository } from "../../../lib/lang/distribution.ts";
import { importBundle } from "../../../adapters/registry/import.ts";
import {
  bundleImages,
  startOrigin,
  temporaryDirectory,
} from "../../../adapters/registry/testing.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../../resources/backup/backup_store.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { installerName } from "../../../server/services/bundles/installer_name.ts";
import { assertAccessible } from "../browser.ts";
import { button, confirmPreview, preview } from "../clusters/page_actions.ts";
import type { Ui } from "../harness.ts";
import { codeOf, fill, go } from "./page_actions.ts";

/** Makes the bucket the backup store. */
export async function backupStoreSteps(
  ui: Ui,
  page: Page,
  t: Deno.TestContext,
  bucket: Bucket,
): Promise<void> {
  const stored = () => peekResource(ui.state, EtcdBackupS3Config, S3_CONFIG_ID)?.spec;
  await t.step("a bucket is tested and saved, and its credentials are never shown", async () => {
    await fill(page, {
      Bucket: ` ${bucket.bucket} `,
      Endpoint: bucket.endpoint,
      "Access key ID": bucket.accessKeyId,
      "Secret access key": "wrong-secret",
    });
    await button(page, "Preview").click();
    await button(preview(page), "Test and save").click();
    await page.getByText("the bucket test failed").waitFor();
    doesNotMatch(await page.locator("body").innerText(), /wrong-secret/);
    strictEqual(stored(), undefined);
    await button(page, "Back").click();
    await fill(page, { "Secret access key": bucket.secretAccessKey });
    await button(page, "Preview").click();
    await confirmPreview(page, "Test and save");
    await page.getByText("working", { exact: true }).waitFor();
    await button(page, "Remove").waitFor();
    strictEqual(await page.getByLabel("Secret access key").inputValue(), "");
    await assertAccessible(page);
    await fill(page, { Region: "us-east-1", "Access key ID": bucket.accessKeyId });
    await button(page, "Preview").click();
    await confirmPreview(page, "Test and save");
    strictEqual(stored()?.region, "us-east-1");
    strictEqual(stored()?.secretAccessKey, bucket.secretAccessKey);
  });
}

/** Imports a bundle with Talos 1.13.9 and Kubernetes 1.35.0. */
async function importRelease(ui: Ui): Promise<void> {
  await using origin = startOrigin();
  using directory = temporaryDirectory();
  const baseUrl = listResources(ui.state, FeaturesConfig)[0]?.spec.imageFactoryBaseUrl;
  ok(baseUrl);
  const sources = { ...DISTRIBUTIONS.talos, factory: baseUrl };
  const release = { version: "1.13.9", talos: "1.13.9" };
  const variant = { schematic: "a".repeat(64), platform: "metal", secureBoot: false };
  const image = installerName(sources, release, variant);
  const kubelet = `${kubernetesRepository(sources.kubernetesRegistry, "kubelet")}:v1.35.0`;
  for (const each of [image, kubelet]) {
    origin.push(each.replace(/^[^/]+\//, ""), { amd64: new Uint8Array([1]) });
  }
  const file = await bundleImages(origin.url, {
    directory: directory.path,
    name: "site-1",
    images: [image, kubelet],
    change: (description) => ({
      ...description,
      talos: [{ ...release, systemImages: [], files: [], installers: [{ ...variant, image }] }],
      kubernetes: [{ version: "1.35.0", images: [kubelet] }],
      schematics: [{ id: variant.schematic, text: "", extensions: ["siderolabs/iscsi-tools"] }],
    }),
  });
  const [, home] = await ui.shell("pwd");
  await importBundle(`${home.trim()}/registry`, file);
}

/** Needs the cluster "one", with Talos 1.12.11. */
export async function bundleSteps(ui: Ui, page: Page, t: Deno.TestContext): Promise<void> {
  await t.step("an imported bundle appears, with its versions and what is missing", async () => {
    await go(page, "/bundles");
    await page.getByText("No bundles yet").waitFor();
    await importRelease(ui);
    await page.getByRole("grid", { name: "Bundles" }).getByRole("row", { name: /site-1.*complete/ })
      .waitFor();
    await page.getByRole("grid", { name: "Versions" })
      .getByRole("row", { name: /1\.13\.9.*1\.35\.0.*amd64.*iscsi-tools/ }).waitFor();
    await page.getByText("do not provide Talos 1.12.11. Clusters that use it: one").waitFor();
    match(
      await codeOf(page, "Command that creates the bundle"),
      /create site-2\.tar.*--distribution \w.* --join-url grpc:[^?]* --factory .*--talos 1\.12\.11/s,
    );
    await assertAccessible(page);
  });
}
