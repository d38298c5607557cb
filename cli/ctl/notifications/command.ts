// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl notification` and its subcommands. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { EVENT_SEVERITIES, EVENTS, TARGET_TYPES } from "../../../resources/notifications/events.ts";
import { commandGroup, listCommand, serverCommand } from "../options.ts";

const NAME_HELP = "name of the target";
const EVENTS_HELP = `only these events, separated by commas: ${Object.keys(EVENTS).join(", ")}`;

function collect(value: string, values: string[] = []): string[] {
  return [...values, value];
}

function createCommand(): CommandUnknownOpts {
  return serverCommand("create", "create a target that receives notifications")
    .argument("<name>", NAME_HELP)
    .requiredOption("--type <type>", `kind of target: ${TARGET_TYPES.join(", ")}`)
    .option(
      "--url <url>",
      "URL of the webhook, Alertmanager or Telegram API; for email smtp://HOST[:PORT] (STARTTLS) or smtps://HOST[:PORT]",
    )
    .addOption(
      new Option("--url-file <file>", 'file with a URL that is secret; "-" is standard input')
        .conflicts("url"),
    )
    .option(
      "--secret-file <file>",
      'file with the webhook signing secret (default: generated), Alertmanager bearer token, Telegram bot token or SMTP password; "-" is standard input',
    )
    .option("--target-ca <file>", "PEM file with the CA certificates of a private target")
    .option(
      "-l, --selector <selector>",
      "only events of clusters with these labels, such as env=prod",
    )
    .option(
      "--severity <severity>",
      `lowest severity to send: ${EVENT_SEVERITIES.join(", ")}`,
      "info",
    )
    .option("--events <events>", EVENTS_HELP, collect)
    .option("--delay <duration>", "how long a problem must last, or be gone, to be reported", "2m")
    .option("--chat <chat>", "Telegram chat ID or @CHANNEL")
    .option("--from <address>", "sender of emails")
    .option("--to <addresses>", "recipients of emails, separated by commas", collect)
    .option("--username <name>", "SMTP user name")
    .option("--plaintext", "send emails without TLS, to a local relay")
    .option(
      "--replace",
      "replace all settings if the target exists; without a URL its credentials stay",
    )
    .action(async (name, options) => (await import("./notification.ts")).runAdd(name, options));
}

function silenceCommand(): CommandUnknownOpts {
  return serverCommand("silence", "suppress notifications for a time, or end a silence")
    .argument("[name]", `${NAME_HELP} (default: all targets)`)
    .option("--for <duration>", "how long the silence lasts, such as 2h")
    .option("--cluster <cluster>", "only events of this cluster")
    .option("--machine <machine>", "only events of this machine: its host name or UUID")
    .option("--events <events>", EVENTS_HELP, collect)
    .option("--comment <text>", "why the notifications are suppressed")
    .addOption(
      new Option("--end <id>", "end the silence with this ID now")
        .conflicts(["for", "cluster", "machine", "events", "comment"]),
    )
    .action(async (name, options) => (await import("./notification.ts")).runSilence(name, options));
}

/** The command `notification`. */
export function notificationCommand(): CommandUnknownOpts {
  return commandGroup("notification", "send events to webhooks, Alertmanager, chats and email", [
    createCommand(),
    listCommand("list the targets with their last delivery and failure")
      .option("--problems", "list the current problems instead")
      .addOption(new Option("--silences", "list the silences instead").conflicts("problems"))
      .action(async (options) => (await import("./list.ts")).runList(options)),
    serverCommand("test", "send a test message now; fails unless the target accepts it")
      .argument("<name>", NAME_HELP)
      .action(async (name, options) => (await import("./notification.ts")).runTest(name, options)),
    silenceCommand(),
    serverCommand("delete", "delete a target and its undelivered messages")
      .argument("<name>", NAME_HELP)
      .action(async (name, options) =>
        (await import("./notification.ts")).runRemove(name, options)
      ),
  ]);
}
