// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl events`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { EVENT_KINDS } from "../../../resources/system/event_kinds.ts";
import { collect } from "../../repeated_option.ts";
import { clusterFirst, clusterOption, readingCommand } from "../options.ts";

/** The command `events`. */
export function eventsCommand(): CommandUnknownOpts {
  return readingCommand("events", "show what happened: changes, rollouts, outages and backups")
    .argument("[cluster]", "list only the events of this cluster").addOption(clusterOption())
    .option("--machine <machine>", "list only the events of this machine")
    .option(
      "--kind <kind>",
      `list only these kinds; repeatable: ${EVENT_KINDS.join(", ")}`,
      collect,
    )
    .option("--failures", "list only failures")
    .option(
      "--since <time>",
      "list only later events: an age such as 12h, or a date or time in UTC",
    )
    .option("--until <time>", "list only earlier events, such as 2026-03-01T14:00")
    .option(
      "--limit <count>",
      "list only the newest events; 0 lists all (default: 100, or 0 with --since)",
    )
    .action(async (first, options) => {
      const [cluster] = clusterFirst(options, first);
      await (await import("./events.ts")).runEvents({ ...options, cluster });
    });
}
