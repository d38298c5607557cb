// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl login`, `logout` and `context`. @module */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { commandGroup, serverCommand } from "../options.ts";
import { outputOption } from "../output/formats.ts";

/** The command `login`. */
export function loginCommand(): CommandUnknownOpts {
  return serverCommand("login", "log in with a browser and make this server the default")
    .argument("[url]", "URL of the server's API; --context then gives it a name")
    .option(
      "--fingerprint <sha256>",
      "trust the server's self-signed CA if it has this fingerprint",
    )
    .option(
      "--identity <email>",
      "log in as this user: only this user can confirm the login in the browser",
    )
    .option("--role <role>", "limit this login to the given role")
    .option("--no-browser", "print the login URL instead of opening a browser")
    .action(async (url, options) => (await import("./login.ts")).runLogin(url, options));
}

/** The command `logout`. */
export function logoutCommand(): CommandUnknownOpts {
  return serverCommand("logout", "revoke your login key and delete it from this computer")
    .action(async (options) => (await import("./login.ts")).runLogout(options));
}

/** The command `context`. */
export function contextCommand(): CommandUnknownOpts {
  const load = () => import("./context.ts");
  return commandGroup("context", "name the servers that you use, and switch between them", [
    new Command("list").description("list the saved contexts")
      .addOption(outputOption())
      .action(async (options) => (await load()).runList(options)),
    new Command("use").description("make a context the default for all commands")
      .argument("<context>", "context name")
      .action(async (name) => (await load()).runUse(name)),
    serverCommand("create", "save a server and its --ca as a context, without logging in")
      .argument("<name>", "context name")
      .argument("<url>", "URL of the server's API")
      .action(async (name, url, options) => (await load()).runCreate(name, url, options)),
    new Command("ca").description("print the CA certificate of a context, for curl or Node.js")
      .argument("[context]", "context name (default: the current one)")
      .action(async (name) => (await load()).runCa(name)),
    new Command("rename").description("rename a context")
      .argument("<context>", "context name")
      .argument("<name>", "new name")
      .action(async (old, name) => (await load()).runRename(old, name)),
    new Command("delete").description("log out of a context, and delete it with its CA")
      .argument("<context>", "context name")
      .action(async (name) => (await load()).runDelete(name)),
  ]);
}
