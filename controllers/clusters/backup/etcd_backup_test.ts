// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Archive, Listing } from "../../../adapters/backups/archive.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import {
  EtcdBackup,
  EtcdBackupEncryption,
  EtcdBackupStatus,
} from "../../../resources/backup/etcd_backups.ts";
import { ClusterSecret, ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { etcdBackupController } from "./etcd_backup.ts";

const IN_FOLDER = { name: "in the folder", createdMs: 1000, sizeBytes: 1 };
const IN_BUCKET = { name: "in the bucket", createdMs: 2000, sizeBytes: 1 };

function controllerWith(listing: Listing) {
  const archive: Partial<Archive> = { listRestorable: () => Promise.resolve(listing) };
  return etcdBackupController({ findArchive: () => archive as Archive });
}

Deno.test("an outage of the bucket hides no backup, and marks the list as incomplete", async () => {
  await using harness = startHarness(
    controllerWith({ backups: [IN_BUCKET, IN_FOLDER], error: "" }),
  );
  await harness.create(ClusterUUID, "c", { uuid: "u" });
  await harness.create(ClusterSecret, "c", {});
  await harness.create(EtcdBackupEncryption, "c", {});
  await harness.create(EtcdBackupStatus, "c", {});
  const expectBoth = async (error: string) => {
    for (const [id, name] of [["c-1", "in the folder"], ["c-2", "in the bucket"]] as const) {
      await harness.eventually(
        EtcdBackup,
        id,
        ({ spec }) => deepStrictEqual([spec.snapshot, spec.listError], [name, error]),
      );
    }
  };
  await expectBoth("");
  await harness.restart(controllerWith({ backups: [IN_FOLDER], error: "down" }));
  await expectBoth("down");
});
