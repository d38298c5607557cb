// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the metrics of the server's own backups. @module */

import type { Registry } from "prom-client";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { serverBackupOverdueMs, ServerBackupStatus } from "../../resources/backup/server_backup.ts";
import { scrapedGauge } from "./scraped_gauge.ts";

type Value = (status: Resource<typeof ServerBackupStatus>) => number | boolean | undefined;

/** Registers the metrics. */
export function serverBackupMetrics(registry: Registry, state: StateView): void {
  const gauge = (name: string, help: string, valueOf: Value): void =>
    scrapedGauge(registry, { name, help }, (add) => {
      const [value] = listResources(state, ServerBackupStatus).map(valueOf);
      if (value !== undefined) add(value);
    });
  gauge(
    "batuta_server_last_backup_timestamp_seconds",
    "When the last backup of the server was taken; absent if there is none",
    ({ spec }) => spec.lastBackupTime && instantMs(spec.lastBackupTime) / 1000,
  );
  gauge(
    "batuta_server_backup_failed",
    "1 if the last attempt to back up the server failed",
    ({ spec }) => spec.error !== "",
  );
  gauge(
    "batuta_server_backup_overdue",
    "1 if the last backup of the server is older than two intervals; absent without a schedule",
    (status) => status.spec.interval && Date.now() > serverBackupOverdueMs(status),
  );
}
