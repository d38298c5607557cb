// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl events`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { EVENT_KINDS } from "../../../resources/system/event_kinds.ts";
import { collect } from "../../repeated_option.ts";
import { readingCommand } from "../options.ts";

/** The command `events`. */
export function eventsCommand(): CommandUnknownOpts {
  return readingCommand("events", "show what happened: changes, rollouts, outages and backups")
    .option("-c, --cluster <name>", "list only the events of this cluster")
    .option("--machine <machine>", "list only the events of this machine")
    .option(
      "--kind <kind>",
      `list only these kinds; repeatable: ${EVENT_KINDS.join(", ")}`,
      collect,
    )
    .option("--failures", "list only failures")
    .option("--since <duration>", "list only the events of this period, such as 12h")
    .option(
      "--limit <count>",
      "list only the newest events; 0 lists all (default: 100, or 0 with --since)",
    )
    .action(async (options) => (await import("./events.ts")).runEvents(options));
}
