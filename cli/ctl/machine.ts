// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl machine`: what is done to one machine, named by its UUID or its host name.
 *
 * Each subcommand loads its own part when it runs.
 *
 * @module
 */

import { Command } from "commander";
import { withConnection } from "./connect.ts";

/** A subcommand on one machine. */
function onMachine(name: string, description: string): Command {
  return withConnection(new Command(name))
    .description(description)
    .argument("<machine>", "UUID or host name");
}

function removeCommand(): Command {
  return onMachine("remove", "forget a machine that is in no cluster; it may join anew")
    .action(async (machine: string, options: object) => {
      const { runMachineRemove } = await import("./machine_remove.ts");
      await runMachineRemove(machine, options);
    });
}

function readmitCommand(): Command {
  return onMachine("readmit", "let a machine into its place again that has lost its node token")
    .option("--for <duration>", "how long the place stays open for it", "1h")
    .action(async (machine: string, options: object) => {
      const { runMachineReadmit } = await import("./machine_readmit.ts");
      await runMachineReadmit(machine, options);
    });
}

function releaseCommand(): Command {
  return onMachine("release", "wait no longer for a machine that leaves its cluster")
    .action(async (machine: string, options: object) => {
      const { runMachineRelease } = await import("./machine_release.ts");
      await runMachineRelease(machine, options);
    });
}

/** The command `machine` with what is under it. */
export function machineCommand(): Command {
  return new Command("machine").description("work on a machine")
    .addCommand(removeCommand())
    .addCommand(releaseCommand())
    .addCommand(readmitCommand());
}
