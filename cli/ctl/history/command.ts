// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl history` and `revert`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { acceptRiskOption, dryRunOption, serverCommand, yesOption } from "../options.ts";
import { outputOption } from "../output/formats.ts";

/** The commands `history` and `revert`. */
export function historyCommands(): CommandUnknownOpts[] {
  return [
    serverCommand("history", "show who changed what, newest first")
      .argument("[type]", "resource type, or the number of one change to show with its diff")
      .argument("[id]", "resource ID")
      .option("-c, --cluster <name>", "list only the changes of this cluster")
      .option("--since <duration>", "list only the changes of this period, such as 24h")
      .option("--search <words>", "list only changes with these words in user, action, type or ID")
      .option("--limit <count>", "list at most this many changes; 0 lists all", "50")
      .option("--diff", "show the diff of each change")
      .addOption(outputOption())
      .action(async (type, id, options) =>
        (await import("./history.ts")).runHistory(type, id, options)
      ),
    serverCommand("revert", "undo a change by writing the previous content of its resource")
      .argument("<change>", 'number of a change from "history", or a resource type')
      .argument("[id]", "after a type: ID of the resource whose latest change is undone")
      .addOption(dryRunOption())
      .addOption(acceptRiskOption())
      .addOption(yesOption())
      .action(async (change, id, options) =>
        (await import("./revert.ts")).runRevert(change, id, options)
      ),
  ];
}
