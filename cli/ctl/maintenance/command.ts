// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the `batuta ctl cluster` subcommands for pauses, maintenance windows and auto-repair. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import type { MaintenanceChange, MaintenanceOptions } from "./change.ts";
import { commandGroup, dryRunOption, optionalCluster, readingCommand } from "../options.ts";

function onCluster(name: MaintenanceChange, description: string) {
  return readingCommand(name, description).addArgument(optionalCluster());
}

function run(change: MaintenanceChange) {
  return async (cluster: string | undefined, options: MaintenanceOptions): Promise<void> =>
    await (await import("./change.ts")).runMaintenance(change, cluster, options);
}

function windowCommand(): CommandUnknownOpts {
  return commandGroup("window", "manage the maintenance windows of a cluster", [
    onCluster(
      "create",
      "create a maintenance window; disruptive operations then start only inside windows",
    ).alias("add")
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
      .alias("remove")
      .option("--cron <expression>", "delete the maintenance windows with this cron expression")
      .addOption(new Option("--all", "delete all windows").conflicts("cron"))
      .addOption(dryRunOption())
      .action(run("delete")),
  ]);
}

/** The subcommands `pause`, `resume` and `window`. */
export function maintenanceCommands(): CommandUnknownOpts[] {
  return [
    onCluster("pause", "stop new rollouts, upgrades and other disruptive operations from starting")
      .option("--for <duration>", "resume the paused cluster automatically after this time")
      .option("--reason <text>", "reason for the pause, shown in the cluster status")
      .option(
        "--except <machine>",
        "exempt this machine from the cluster pause, so that it receives changes as a canary; repeatable",
        collect,
      )
      .action(run("pause")),
    onCluster("resume", "resume a paused cluster").action(run("resume")),
    windowCommand(),
  ];
}

/** The subcommands `maintenance` and `repair`, which `show` and `set` replace. */
export function formerMaintenanceCommands(): CommandUnknownOpts[] {
  return [
    onCluster(
      "maintenance",
      "show the pause, maintenance windows and rollout settings of a cluster",
    )
      .option(
        "--trial <duration>",
        "set the timeout after which Talos try mode rolls back an unconfirmed network configuration change; 0 disables try mode",
      )
      .option(
        "--control-plane-watch <duration>",
        "set the stabilization period: how long a changed control plane must stay healthy before the rollout continues",
      )
      .option(
        "--skip-probes <kinds>",
        "do not run these probes around changes: network, dns, time, container, pull, connect; none runs all again",
      )
      .action(run("maintenance")),
    onCluster("repair", "show or configure auto-repair of unhealthy machines")
      .option("--after <duration>", "reboot a machine that has not been ready for this long")
      .option(
        "--replace-after <duration>",
        "replace the machine if it is still not ready this long after the reboot (default: --after)",
      )
      .option("--reboot-only", "reboot machines but never replace them")
      .option("--outside-windows", "also auto-repair machines outside maintenance windows")
      .addOption(new Option("--off", "disable auto-repair").conflicts("after"))
      .action(run("repair")),
  ];
}
