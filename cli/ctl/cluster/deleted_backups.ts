// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl backup list --deleted`. @module */

import { oneLine } from "../../../lib/base/words.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { DeletedCluster } from "../../../resources/backup/etcd_backups.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { writeOutput } from "../../output_write.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { kindOfBackup } from "./backup.ts";
import { createTable } from "../output/table.ts";
import { formatData } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";

/** Lists the backups of all deleted clusters, or of those that had this name. */
export async function runDeletedBackups(
  name: string | undefined,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  await withState(options, async (state) => {
    const clusters = (await findResources(state, DeletedCluster))
      .filter(({ spec }) => name === undefined || spec.cluster === name);
    for (const { spec: { cluster, error } } of clusters) {
      if (error !== "") console.error(`${cluster}: ${oneLine(error)}`);
    }
    const rows = clusters.flatMap(({ metadata, spec }) =>
      spec.backups.map(({ snapshot, createdAt, isSafetyCopy }) => ({
        cluster: spec.cluster,
        uuid: metadata.id,
        name: snapshot,
        created: printTime(instantMs(createdAt)),
        keptUntil: printTime(instantMs(spec.expires)),
        isSafetyCopy,
      }))
    );
    if (isData(options.output)) return writeOutput(formatData(options.output, rows));
    if (rows.length === 0) return console.error("No backups of deleted clusters found.");
    const columns = ["CLUSTER", "UUID", "BACKUP", "CREATED", "KEPT UNTIL", "KIND"];
    const cells = rows.map((
      row,
    ) => [row.cluster, row.uuid, row.name, row.created, row.keptUntil, kindOfBackup(row)]);
    writeOutput(createTable(columns, { bold: false }).render(cells));
    console.error(
      `To restore a backup, create a cluster with the annotation ${ANNOTATION_RESTORE_FROM}: UUID, ` +
        "and name the UUID and the backup in the bootstrapSpec of its control plane.",
    );
  });
}
