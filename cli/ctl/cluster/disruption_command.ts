// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster reboot` and `disruptions`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { readingCommand, yesOption } from "../options.ts";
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
    .action(async (cluster, options) =>
      (await import("./reboot.ts")).runClusterReboot(cluster, options)
    );
}

/** The command `disruptions`, which `show` and `set` replace. */
export function disruptionsCommand(): CommandUnknownOpts {
  return readingCommand(
    "disruptions",
    'show or set the disruption budget, health checks and drains of a cluster; "default" resets a setting',
  )
    .argument("<cluster>", "cluster name")
    .option("--max-unavailable <number>", 'how many machines may be down at once, or "unlimited"')
    .option("--failure-domain <label>", "node label that machines must share to be down at once")
    .option(
      "--health-checks <checks>",
      "rook-ceph, longhorn, cloudnative-pg, or a YAML list of checks",
    )
    .option("--drain <mode>", "strict, basic or none")
    .option(
      "--drain-pod-selector <selector>",
      "evict only the pods that match this label selector",
    )
    .option("--drain-timeout <duration>", "how long a drain may take")
    .option("--reboot-mode <mode>", '"powercycle" reboots through the firmware instead of kexec')
    .action(async (cluster, options) =>
      (await import("./disruptions.ts")).runClusterDisruptions(cluster, options)
    );
}
