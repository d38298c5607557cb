// SPDX-License-Identifier: AGPL-3.0-or-later

/** Generates a cluster's backup encryption key once, when the first backup is requested. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import { EtcdBackupEncryption, EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecovery } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RESTORED_FROM } from "./restored_from.ts";
import { DEFAULT_INTERVAL, followsDefault } from "./schedule.ts";

export function etcdBackupEncryptionController(): Controller {
  return defineController({
    name: "backup.EtcdBackupEncryptionController",
    primary: Cluster,
    inputs: {
      current: one(EtcdBackupEncryption),
      manual: one(EtcdManualBackup),
      recovery: one(EtcdRecovery),
      restored: RESTORED_FROM,
      serverInterval: DEFAULT_INTERVAL,
    },
    output: EtcdBackupEncryption,
    plan: (cluster, { current, manual, recovery, restored, serverInterval }) => {
      if (current !== undefined) return { kind: "write", spec: current.spec };
      if (restored !== undefined) {
        return { kind: "write", spec: { encryptionKey: restored.spec.encryptionKey } };
      }
      const isScheduled = cluster.spec.backupConfiguration?.enabled ||
        serverInterval && followsDefault(cluster);
      return isScheduled || manual || recovery
        ? { kind: "write", spec: {}, action: "make" }
        : { kind: "destroy", reason: "no backup was asked for" };
    },
    act: () => Promise.resolve({ encryptionKey: crypto.getRandomValues(new Uint8Array(32)) }),
  });
}
