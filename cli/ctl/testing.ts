// SPDX-License-Identifier: AGPL-3.0-or-later

/** Walks the commands of `ctl`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "./command.ts";

/** The names of the commands that change something. Any other command counts as one that reads. */
export const ACTIONS =
  `accept adopt readopt apply approve bucket cordon create defragment delete drain edit
  install patch
  key link lock login logout make-default offer pause power-cycle power-on readmit reboot
  recover reject release rename renew replace reset-token restart-service restore resume revert
  revoke rotate scale set set-role shutdown silence skip split sync test uncordon unlock
  out-of-service return-to-service defragment
  move undo unrevoke update-images upgrade use wipe withdraw`.split(/\s+/);

/** The commands that the help shows and that have no subcommands, by their words after `ctl`. */
export function listLeaves(): Map<string, CommandUnknownOpts> {
  const leavesOf = (parent: CommandUnknownOpts, words: string): [string, CommandUnknownOpts][] =>
    parent.createHelp().visibleCommands(parent).filter((child) => child.name() !== "help")
      .flatMap((child) =>
        child.commands.length === 0
          ? [[words + child.name(), child]]
          : leavesOf(child, `${words}${child.name()} `)
      );
  return new Map(leavesOf(ctlCommand(), ""));
}

/** Whether a command has the output formats for programs. */
export function printsData({ options }: CommandUnknownOpts): boolean {
  const choices = options.find(({ short }) => short === "-o")?.argChoices ?? [];
  return ["json", "yaml", "jsonpath=TEMPLATE"].every((format) => choices.includes(format));
}
