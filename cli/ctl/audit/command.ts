// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl audit`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { serverCommand } from "../options.ts";
import { outputOption } from "../output/formats.ts";

const EVENT_TYPES = [
  "create",
  "update",
  "teardown",
  "destroy",
  "talos_access",
  "k8s_access",
  "management_access",
  "audit_log_access",
  "audit_log_gap",
  "sign_in",
  "refusal",
];

/** The command `audit`. */
export function auditCommand(): CommandUnknownOpts {
  return serverCommand("audit", "show the audit log, oldest event first")
    .argument("[first-day]", "first day to show, as YYYY-MM-DD in the server's time zone")
    .argument("[last-day]", "last day to show")
    .option("--since <duration>", "show only events newer than this, such as 2h")
    .option("-f, --follow", "keep running and print new events; add --since for earlier ones")
    .addOption(
      new Option("--from-id <number>", "follow the log, starting at this event ID")
        .implies({ follow: true }).conflicts("since"),
    )
    .option("--actor <account>", "filter by a user's email address or a service account name")
    .option("--cluster <name>", "filter by cluster")
    .addOption(new Option("--event <type>", "filter by event type").choices(EVENT_TYPES))
    .option("--type <type>", "filter by resource type: its name, an alias or a unique prefix")
    .option("--id <id>", "filter by resource ID; for a join token, use its fingerprint")
    .option("--search <text>", "filter by text anywhere in the event, ignoring case")
    .addOption(outputOption("table"))
    .action(async (first, last, options) =>
      (await import("./audit.ts")).runAudit(
        { startTime: first ?? "", endTime: last ?? "" },
        options,
      )
    );
}
