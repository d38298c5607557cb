// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl user`, `serviceaccount` and `whoami`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { roleOption, ttlOption } from "./shared.ts";
import { commandGroup, listCommand, readingCommand, serverCommand, yesOption } from "../options.ts";
import { API_EXAMPLE, tokenCommand } from "../token/command.ts";

const EMAIL_HELP = "email address of the user";
const INHERIT_HELP = "accept the access rules of a deleted account with this name";
const NAME_HELP = "service account name";

function setRoleCommand(argument: "<email>" | "<name>", help: string): CommandUnknownOpts {
  return serverCommand(
    "set-role",
    "change the role; takes effect immediately, also on open connections",
  )
    .argument(argument, help)
    .addOption(roleOption())
    .option(
      "-c, --cluster <name>",
      'change the role on this cluster only, in the access policy; "None" removes it; repeatable',
      collect,
    )
    .action(async (name, options) => (await import("./user.ts")).runSetRole(name, options));
}

/** The command `user`. */
export function userCommand(): CommandUnknownOpts {
  const load = () => import("./user.ts");
  return commandGroup("user", "manage users and their roles, on all clusters or on one", [
    serverCommand("create", "create a user, with access to all clusters or to some")
      .argument("<email>", EMAIL_HELP)
      .addOption(roleOption())
      .option(
        "-c, --cluster <name>",
        "give the role on this cluster only, in the access policy; repeatable",
        collect,
      )
      .option("--inherit-access", INHERIT_HELP)
      .action(async (email, options) => (await load()).runCreate(email, options)),
    serverCommand("link", "print a one-time link with which a user sets a password or passkey")
      .argument("<email>", EMAIL_HELP)
      .action(async (email, options) => (await load()).runLink(email, options)),
    listCommand("list all users")
      .action(async (options) => (await load()).runList(options)),
    setRoleCommand("<email>", EMAIL_HELP),
    serverCommand("delete", "delete a user and revoke the user's keys, sessions and tokens")
      .argument("<email>", EMAIL_HELP)
      .addOption(yesOption())
      .action(async (email, options) => (await load()).runDelete(email, options)),
  ]);
}

/** The command `serviceaccount`. */
export function serviceAccountCommand(): CommandUnknownOpts {
  const load = () => import("./service_account.ts");
  return commandGroup(
    "serviceaccount",
    "manage service accounts and their API tokens, for scripts and curl",
    [
      serverCommand("create", "create a service account and print its key as environment variables")
        .argument("<name>", NAME_HELP)
        .addOption(roleOption())
        .addOption(ttlOption())
        .option("--no-key", "create no key, for an account that uses only bearer tokens")
        .option("--inherit-access", INHERIT_HELP)
        .action(async (name, options) => (await load()).runCreate(name, options)),
      serverCommand(
        "renew",
        "create another key; existing keys stay valid until they expire or are deleted",
      )
        .argument("<name>", NAME_HELP)
        .addOption(ttlOption())
        .action(async (name, options) => (await load()).runRenew(name, options)),
      listCommand("list the keys of all service accounts and providers")
        .action(async (options) => (await load()).runList(options)),
      tokenCommand(),
      setRoleCommand("<name>", NAME_HELP),
      serverCommand("delete", "delete a service account and revoke its keys and tokens")
        .argument("<name>", `${NAME_HELP}, or "infra-provider:<id>" for a provider`)
        .addOption(yesOption())
        .action(async (name, options) => (await load()).runDelete(name, options)),
    ],
  ).addHelpText("after", API_EXAMPLE);
}

/** The command `whoami`. */
export function whoamiCommand(): CommandUnknownOpts {
  return readingCommand("whoami", "show your identity and role")
    .action(async (options) => (await import("./user.ts")).runWhoami(options));
}
