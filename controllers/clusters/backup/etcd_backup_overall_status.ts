// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Summarizes the backup status of all clusters. A failed backup is not hidden by a later successful
 * backup of another cluster.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  EtcdBackupOverallStatus,
  EtcdBackupStatus,
} from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/backup_store.ts";

export function etcdBackupOverallStatusController(): Controller {
  return defineController({
    name: "backup.EtcdBackupOverallStatusController",
    primary: EtcdBackupStoreStatus,
    inputs: { statuses: every(EtcdBackupStatus) },
    output: EtcdBackupOverallStatus,
    outputId: () => "etcdbackup-overall-status",
    keepsPrimary: false,
    plan: ({ spec: { configurationName, configurationError } }, { statuses }) => {
      const failed = statuses.filter(({ spec }) => spec.error !== "");
      const among = (failed.length > 0 ? failed : statuses).map(({ spec }) => spec);
      const last = among.reduce(
        (a, b) => instantMs(b.lastBackupAttempt) > instantMs(a?.lastBackupAttempt) ? b : a,
        among[0],
      );
      return {
        kind: "write",
        spec: { configurationName, configurationError, ...(last && { lastBackupStatus: last }) },
      };
    },
  });
}
