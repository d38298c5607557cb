// SPDX-License-Identifier: AGPL-3.0-or-later

/** The adapters of backups, restores and rotations. @module */

import { Gauge } from "prom-client";
import { createArchives } from "../../backups/archive.ts";
import { systemClock } from "../../base/clock.ts";
import type { Adapters } from "../../controllers/catalogue.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TunnelDialer } from "../../talos/dial.ts";
import { createEtcdDiskApi } from "../../talos/etcd_disk.ts";
import { createVisit } from "../../talos/visit.ts";
import type { Context } from "./context.ts";
import { instantMs } from "../../cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../cosi/typed.ts";
import { EtcdBackupStatus } from "../../resources/backup/etcd_backup_status.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";

/** Creates them; nothing is opened before it is used. */
export function backupAdapters(
  { config: { etcdBackup }, log, telemetry, registry }: Context,
  state: StateView,
  net: TunnelDialer,
  talos: TalosApi,
): Pick<Adapters, "visit" | "etcdDisk" | "findArchive" | "retention"> {
  new Gauge({
    name: "batuta_etcd_backups_overdue",
    help: "Clusters with a schedule whose last backup is older than two intervals",
    registers: [registry],
    collect() {
      this.set(countOverdue(state));
    },
  });
  const visit = createVisit({ net, log, telemetry });
  return {
    visit,
    etcdDisk: createEtcdDiskApi(visit, talos),
    findArchive: createArchives({ ...etcdBackup, clock: systemClock }),
    retention: etcdBackup.keep,
  };
}

function countOverdue(state: StateView): number {
  return listResources(state, Cluster).filter(({ metadata, spec }) => {
    const { enabled, interval } = spec.backupConfiguration ?? {};
    const last = peekResource(state, EtcdBackupStatus, metadata.id)?.spec.lastBackupTime;
    return enabled && Date.now() - instantMs(last ?? metadata.created) > 2 * instantMs(interval);
  }).length;
}
