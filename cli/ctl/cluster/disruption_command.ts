// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster reboot` and `disruptions`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { dryRunOption, readingCommand, yesOption } from "../options.ts";
import { addSettingOptions } from "../setting_options.ts";
import { waitingCommand } from "../wait_options.ts";

/** The command `reboot`. */
export function rebootCommand(): CommandUnknownOpts {
  return waitingCommand("reboot", "drain and reboot the machines of a cluster in turn", {
    wait: true,
    until: "all machines are ready again",
    timeout: "6h",
  })
    .argument("<cluster>", "cluster name")
    .option("--set <name>", "reboot only the machines of this machine set")
    .option("--power-cycle", "reboot through the firmware instead of kexec")
    .option("--now", "ignore a cluster pause and maintenance windows")
    .addOption(
      new Option("--cancel", "withdraw the reboots that have not finished")
        .conflicts(["powerCycle", "now"]),
    )
    .addOption(yesOption())
    .addOption(dryRunOption())
    .action(async (cluster, options) =>
      (await import("./reboot.ts")).runClusterReboot(cluster, options)
    );
}

/** The command `disruptions`, which `show` and `set` replace. */
export function disruptionsCommand(): CommandUnknownOpts {
  const command = readingCommand(
    "disruptions",
    'show or set the disruption budget, health checks and drains of a cluster; "default" resets a setting',
  )
    .argument("<cluster>", "cluster name");
  return addSettingOptions(command, ["Disruptions"])
    .action(async (cluster, options) =>
      (await import("./disruptions.ts")).runClusterDisruptions(cluster, options)
    );
}
