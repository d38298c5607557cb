// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl backup`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { restoreCommand } from "../cluster/recovery_command.ts";
import { commandGroup, optionalCluster, serverCommand } from "../options.ts";
import { timeoutOption } from "../wait_options.ts";
import { outputOption } from "../output/formats.ts";

function load() {
  return import("./backup.ts");
}

function createCommand(): CommandUnknownOpts {
  return serverCommand(
    "create",
    "back up a cluster's etcd now, and wait until the backup is verified",
  )
    .addArgument(optionalCluster())
    .option("--server", "back up the server's state, configuration and keys instead")
    .addOption(timeoutOption("none"))
    .action(async (cluster, options) =>
      options.server
        ? (await load()).runServerBackup(cluster, options)
        : (await import("../cluster/backup.ts")).runClusterBackup(cluster, options)
    );
}

function listCommand(): CommandUnknownOpts {
  return serverCommand("list", "list the etcd backups of a cluster")
    .addArgument(optionalCluster())
    .option("--deleted", "list the backups of deleted clusters, which can still be restored")
    .addOption(outputOption("table"))
    .action(async (cluster, options) =>
      options.deleted
        ? (await import("../cluster/deleted_backups.ts")).runDeletedBackups(cluster, options)
        : (await import("../cluster/backup.ts")).runClusterBackups(cluster, options)
    );
}

/** The command `backup`. */
export function backupCommand(): CommandUnknownOpts {
  return commandGroup("backup", "back up and restore etcd, and back up the server", [
    createCommand(),
    listCommand(),
    restoreCommand(),
    serverCommand(
      "bucket",
      "store backups in an S3 bucket, with the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    )
      .argument("<bucket>", "name of an existing bucket")
      .option("--s3-endpoint <url>", "S3 service, if not AWS")
      .option("--s3-region <name>", "region of the bucket")
      .action(async (bucket, options) => (await load()).runBackupBucket(bucket, options)),
  ]);
}
