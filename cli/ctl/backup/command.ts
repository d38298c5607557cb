// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl backup`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { commandGroup, serverCommand } from "../options.ts";

/** The command `backup`. */
export function backupCommand(): CommandUnknownOpts {
  const load = () => import("./backup.ts");
  return commandGroup("backup", "back up the server, and choose the bucket of all backups", [
    serverCommand("server", "back up the server's state, configuration and keys now")
      .action(async (options) => (await load()).runServerBackup(options)),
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
