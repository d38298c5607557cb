// SPDX-License-Identifier: AGPL-3.0-or-later

/** Browser test steps that set up clusters with forms, templates, git and an adoption. @module */

import { freeTcpPort } from "../../support/ports.ts";
import { hasMinio, startMinio } from "../../support/backup_site.ts";
import type { Ui, UiOptions } from "../harness.ts";
import { adoptionSteps } from "./adoption.ts";
import { creationSteps } from "./creation.ts";
import { gitSourceSteps } from "./git_sources.ts";
import { backupStoreSteps, bundleSteps } from "./stores.ts";

/** A lab for the steps: two machines in the cluster "one", and two free machines. */
export const SETUP_LAB: UiOptions = {
  machines: 4,
  cluster: 2,
  secured: true,
  get config() {
    return {
      etcdBackup: { folder: undefined },
      registry: { enabled: true, bindAddress: `127.0.0.1:${freeTcpPort()}` },
    };
  },
};

/** Runs all steps as an Admin. They leave the cluster "one" as it is. */
export async function setupSteps(ui: Ui, t: Deno.TestContext): Promise<void> {
  if (!hasMinio()) {
    return void await t.step({ name: "clusters are set up (needs minio)", ignore: true, fn() {} });
  }
  await using minio = await startMinio();
  await using page = await ui.open("/ui/backup-store", { width: 1440, height: 900 });
  await backupStoreSteps(ui, page, t, minio.bucket);
  await creationSteps(ui, page, t);
  await bundleSteps(ui, page, t);
  await gitSourceSteps(ui, page, t);
  await adoptionSteps(ui, page, t);
}
