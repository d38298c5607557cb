// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the commands that restore and recover the etcd of a cluster. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { serverCommand, yesOption } from "../options.ts";

function recoveryCommand(name: string, description: string) {
  return serverCommand(name, description).argument("<cluster>", "cluster name")
    .option("--dry-run", "run all checks and show the plan, but change nothing")
    .option(
      "--without <machines>",
      "comma-separated control planes to leave out of the etcd restore or recovery; they must be powered off",
      collect,
    )
    .option("--confirm <cluster>", "skip the confirmation prompt by repeating the cluster name")
    .addOption(yesOption());
}

/** The command `restore`, available both in `ctl cluster` and in `ctl backup`. */
export function restoreCommand(): CommandUnknownOpts {
  return recoveryCommand("restore", "restore etcd from a backup; shows the plan and asks first")
    .argument("<backup>", 'backup name, or "latest"')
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
