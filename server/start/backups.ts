// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the dependencies of the controllers for backups, restores and CA rotation. @module */

import { createArchives, type FindArchive } from "../../adapters/backups/archive.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { Adapters } from "../../controllers/catalogue.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TunnelDialer } from "../../talos/dial.ts";
import { createEtcdDiskApi } from "../../talos/etcd_disk.ts";
import { createDedicatedSessionOpener } from "../../talos/dedicated_session.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import { type Context, startReconcilers } from "./context.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { backupOverdueMs, EtcdBackupStatus } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { FORMAT } from "../../lib/cosi/store/format.ts";
import { readStateKeys } from "../config/state_key.ts";
import { serverBackupMetrics } from "../metrics/server_backup.ts";
import {
  isOnStateDisk,
  saveServerBackup,
  serverFolderOf,
} from "../services/backups/server_backup.ts";
import { deletedClusterReconciler } from "../services/backups/deleted_clusters.ts";
import { retainAllKeys, withRetainedKeys } from "../services/backups/retained_keys.ts";

/** Creates the adapters. They open no connection before their first use. */
export function backupAdapters(
  { config, log, telemetry, registry }: Context,
  state: StateCore,
  net: TunnelDialer,
  talos: TalosApi,
): Pick<Adapters, "visit" | "etcdDisk" | "findArchive" | "retention" | "serverBackup"> {
  serverBackupMetrics(registry, state);
  scrapedGauge(registry, {
    name: "batuta_etcd_backups_overdue",
    help: "Clusters with a schedule whose last backup is older than two intervals",
  }, (add) => add(countOverdue(state)));
  const visit = createDedicatedSessionOpener({ net, log, telemetry });
  return {
    visit,
    etcdDisk: createEtcdDiskApi(visit, talos),
    findArchive: withRetainedKeys(archivesOf(config), state),
    retention: config.etcdBackup.keep,
    serverBackup: serverBackupPort(config, state),
  };
}

function serverBackupPort(config: Context["config"], state: StateCore): Adapters["serverBackup"] {
  // Read now: the files may get the next key while this process still uses the old one.
  const subject = { config, state, keys: readStateKeys(config.state.key), stateFormat: FORMAT };
  const { interval: intervalMs, recoveryKeys } = config.serverBackup;
  return {
    intervalMs,
    findArchive: createArchives({ ...config.etcdBackup, recoveryKeys, clock: systemClock }),
    folder: serverFolderOf(state),
    save: (...args) => saveServerBackup(subject, ...args),
    isOnStateDisk: (archive) => isOnStateDisk(config, archive),
  };
}

/** Creates the lookup of the backup store: the configured folder, or an S3 bucket. */
export function archivesOf({ etcdBackup }: Context["config"]): FindArchive {
  return createArchives({ ...etcdBackup, clock: systemClock });
}

/** Keeps the backups of deleted clusters. Must finish before a controller can delete a cluster. */
export async function startBackupRetention(context: Context, state: StateCore): Promise<void> {
  const { config, clock, log } = context;
  await retainAllKeys(state);
  const [findArchive, retentionMs] = [archivesOf(config), config.etcdBackup.keepAfterDeletion];
  const reconciler = deletedClusterReconciler({ state, findArchive, retentionMs, clock, log });
  startReconcilers(context, state, reconciler);
}

function countOverdue(state: StateView): number {
  return listResources(state, Cluster).filter((cluster) =>
    Date.now() >
      backupOverdueMs(cluster, peekResource(state, EtcdBackupStatus, cluster.metadata.id))
  ).length;
}
