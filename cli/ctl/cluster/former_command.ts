// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the released subcommands of `cluster` that `show`, `set` and `ctl backup` replace. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { createBackupCommand, listBackupsCommand } from "../backup/command.ts";
import { formerMaintenanceCommands } from "../maintenance/command.ts";
import { acceptRiskOption, readingCommand, serverCommand, yesOption } from "../options.ts";
import { disruptionsCommand } from "./disruption_command.ts";
import { endpointCommand } from "./handover_command.ts";

function showing(name: string, description: string) {
  return readingCommand(name, description).argument("<cluster>", "cluster name");
}

function channelCommand(): CommandUnknownOpts {
  return showing("channel", "show available upgrades, or follow patch releases automatically")
    .argument("[channel]", '"patch" to follow the newest patch releases, or "none" to stop')
    .option("--delay <duration>", "wait this long after a release is first offered (default: 7d)")
    .action(async (cluster, channel, options) =>
      (await import("./channel.ts")).runClusterChannel(cluster, channel, options)
    );
}

function imagesCommand(): CommandUnknownOpts {
  return showing("images", "show the image factory, registry and discovery service of a cluster")
    .option("--update", "move the cluster to those of the server; shows the plan and asks first")
    .option("--dry-run", "show the plan of --update and change nothing")
    .addOption(acceptRiskOption())
    .addOption(yesOption())
    .action(async (cluster, options) =>
      (await import("./images.ts")).runClusterImages(cluster, options)
    );
}

function contractCommand(): CommandUnknownOpts {
  return showing("contract", "show or raise the Talos version whose defaults a cluster has")
    .option("--to <version>", "the new contract, such as v1.13; shows the plan and asks first")
    .option("--dry-run", "show the plan of --to and change nothing")
    .addOption(acceptRiskOption())
    .addOption(yesOption())
    .action(async (cluster, options) =>
      (await import("./contract.ts")).runClusterContract(cluster, options)
    );
}

function protectCommand(name: "protect" | "unprotect", description: string): CommandUnknownOpts {
  return serverCommand(name, description).argument("<cluster>", "cluster name").action(async (
    cluster,
    options,
  ) => (await import("./protect.ts")).runClusterProtect(cluster, name === "protect", options));
}

/** These commands work, but no help lists them. */
export function formerCommands(): CommandUnknownOpts[] {
  return [
    channelCommand(),
    imagesCommand(),
    contractCommand(),
    endpointCommand(),
    disruptionsCommand(),
    ...formerMaintenanceCommands(),
    protectCommand("protect", "turn on deletion protection, which allows all other changes"),
    protectCommand("unprotect", "turn off deletion protection"),
    createBackupCommand("backup"),
    listBackupsCommand("backups"),
  ];
}
