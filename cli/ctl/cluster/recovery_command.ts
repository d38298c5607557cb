// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the commands that restore, recover and defragment the etcd of a cluster. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { dryRunOption, serverCommand, yesOption } from "../options.ts";
import { waitingCommand } from "../wait_options.ts";

function recoveryCommand(name: string, description: string) {
  return serverCommand(name, description).argument("<cluster>", "cluster name")
    .option("--dry-run", "run all checks and show the plan, but change nothing")
    .option(
      "--without <machines>",
      "comma-separated control planes to leave out of the etcd restore or recovery; they must be powered off",
      collect,
    )
    .option("--restart", "start again if the same restore is running or has finished")
    .option("--confirm <cluster>", "skip the confirmation prompt by repeating the cluster name")
    .addOption(yesOption());
}

/** The command `restore`, available both in `ctl cluster` and in `ctl backup`. */
export function restoreCommand(): CommandUnknownOpts {
  return recoveryCommand("restore", "restore etcd from a backup; shows the plan and asks first")
    .argument("<backup>", 'backup name, or "latest" for the newest that is no safety copy')
    .option(
      "--no-copy",
      "do not back up the current etcd data first, before the restore overwrites it",
    )
    .action(async (cluster, backup, options) =>
      (await import("./restore.ts")).runClusterRestore(cluster, backup, options)
    );
}

/** The command `recover`. */
export function recoverCommand(): CommandUnknownOpts {
  return recoveryCommand(
    "recover",
    "recover etcd from a surviving member after quorum is lost; shows the plan and asks first",
  )
    .option(
      "--from <machine>",
      "control plane whose etcd data to use (default: the most up-to-date)",
    )
    .action(async (cluster, options) =>
      (await import("./restore.ts")).runClusterRestore(cluster, undefined, options)
    );
}

/** The command `defragment`. */
export function defragmentCommand(): CommandUnknownOpts {
  return waitingCommand(
    "defragment",
    "defragment the etcd members in turn, and disarm the alarm NOSPACE of a full etcd",
    { wait: true, until: "all members are defragmented", timeout: "1h" },
  )
    .argument("<cluster>", "cluster name")
    .option("--now", "ignore a cluster pause and maintenance windows")
    .addOption(
      new Option("--cancel", "stop after the member that is being defragmented").conflicts("now"),
    )
    .addOption(yesOption())
    .addOption(dryRunOption())
    .action(async (cluster, options) =>
      (await import("./defragment.ts")).runClusterDefragment(cluster, options)
    );
}
