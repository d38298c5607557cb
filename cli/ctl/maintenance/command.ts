// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster window`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import type { MaintenanceChange, MaintenanceOptions } from "./change.ts";
import { commandGroup, dryRunOption, optionalCluster, readingCommand } from "../options.ts";

function onCluster(name: MaintenanceChange, description: string) {
  return readingCommand(name, description).addArgument(optionalCluster());
}

function run(change: MaintenanceChange) {
  return async (cluster: string | undefined, options: MaintenanceOptions): Promise<void> =>
    await (await import("./change.ts")).runMaintenance(change, cluster, options);
}

/** The command `window`. */
export function windowCommand(): CommandUnknownOpts {
  return commandGroup("window", "manage the maintenance windows of a cluster", [
    onCluster(
      "create",
      "create a maintenance window; disruptive operations then start only inside windows",
    )
      .requiredOption(
        "--cron <expression>",
        'when the maintenance window opens, such as "0 2 * * sat"',
      )
      .requiredOption("--for <duration>", "how long the maintenance window stays open")
      .option(
        "--time-zone <name>",
        "time zone of the cron expression, such as Europe/Berlin",
        "UTC",
      )
      .addOption(dryRunOption())
      .action(run("create")),
    onCluster("open", "open a one-time maintenance window now")
      .option("--for <duration>", "how long the maintenance window stays open; 0 closes it", "1h")
      .addOption(dryRunOption())
      .action(run("open")),
    onCluster("delete", "delete maintenance windows; without any, operations can start at any time")
      .option("--cron <expression>", "delete the maintenance window with this cron expression")
      .addOption(new Option("--all", "delete all windows").conflicts("cron"))
      .addOption(dryRunOption())
      .action(run("delete")),
  ]);
}
