// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A server that has backed up to its folder gets a real S3 bucket.

import { match, ok } from "node:assert/strict";
import { findResources, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { EtcdBackup } from "../../resources/backup/etcd_backups.ts";
import { hasMinio, startBackupSite, startMinio } from "../support/backup_site.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { makeHome } from "../support/sign_in_server.ts";

Deno.test({
  name: `a backup in the folder is restored after a bucket is added${
    hasMinio() ? "" : " (skipped: minio is not installed)"
  }`,
  ignore: !hasMinio(),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const minio = cleanup.use(await startMinio());
    const keep = { last: 1, daily: 0, weekly: 0, monthly: 0 };
    const site = cleanup.use(await startBackupSite(1, { folder: await makeHome(cleanup), keep }));
    const backUp = async () => /\w+\.snapshot/.exec(await site.run(0, "backup create"))?.[0] ?? "";
    const inFolder = await backUp();
    await putResource(site.server.state, EtcdBackupS3Config, {
      id: S3_CONFIG_ID,
      spec: minio.bucket,
    });
    const inBucket = await backUp();
    match(await site.run(0, "backup list"), new RegExp(`${inBucket}[^]*${inFolder}`));
    await site.run(0, "backup restore", inFolder, "--confirm", CLUSTER);

    await minio[Symbol.asyncDispose]();
    await site.kill();
    await site.until(
      "a backup is listed",
      async () => (await findResources(site.server.state, EtcdBackup)).length > 0,
    );
    const listed = await site.run(0, "backup list");
    ok(listed.includes(inFolder) && listed.includes("the list may be incomplete"), listed);
    match(await site.run(1, "backup restore", "latest", "--dry-run"), /which backup is the latest/);
  },
});
