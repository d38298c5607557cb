// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The command line: what subcommands there are, each loaded when it is asked for.
 *
 * @module
 */

import { basename } from "node:path";
import process from "node:process";
import { Command, CommanderError } from "commander";
import { formatError } from "../base/errors.ts";
import { moveLeadingOptions } from "./leading_options.ts";
import { giveUpHostFacts, keepPermissions, permissionsOf } from "./permissions.ts";

/** The subcommands with what help says of them. */
const SUBCOMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  serve: async () => (await import("./serve.ts")).serveCommand(),
  lab: async () => (await import("./lab/command.ts")).labCommand(),
  ctl: async () => (await import("./ctl/command.ts")).ctlCommand(),
  backup: async () => (await import("./backup.ts")).backupCommand(),
  config: async () => (await import("./config/command.ts")).configCommand(),
  dictionary: async () => (await import("./dictionary.ts")).dictionaryCommand(),
  keeper: async () => (await import("./keeper/command.ts")).keeperCommand(),
  key: async () =>
    (await import("./key.ts")).keyCommand().addCommand(
      (await import("./ctl/provider_key.ts")).providerKeyCommand("provider"),
    ),
  soul: async () => (await import("./soul/soul.ts")).soulCommand(),
  "soul-lint": async () => (await import("./soul/lint.ts")).soulLintCommand(),
  soulctl: async () => (await import("./soulctl/command.ts")).soulctlCommand(),
  state: async () => (await import("./state.ts")).stateCommand(),
  version: async () => (await import("./version.ts")).versionCommand(),
};

/** Started by a link with one of these names, the program is that subcommand. */
export const LINK_NAMES = ["keeper", "soul", "soulctl", "soul-lint"];

/** Exit codes: 0 success, 1 failure, 2 wrong usage or configuration. */
export async function run(typed: readonly string[]): Promise<void> {
  const link = basename(process.argv0);
  const args = moveLeadingOptions(LINK_NAMES.includes(link) ? [link, ...typed] : typed);
  keepPermissions(permissionsOf(args));
  if (args[0] !== "soul") giveUpHostFacts();
  const name = args[0] ?? "";
  const load = Object.hasOwn(SUBCOMMANDS, name) ? SUBCOMMANDS[name] : undefined;
  const program = new Command("batuta")
    .description("One point of control over many Kubernetes clusters on Talos Linux machines")
    .exitOverride();
  // Help names every subcommand, so it loads them all; a single one loads nothing but itself.
  const commands = load === undefined
    ? await Promise.all(Object.values(SUBCOMMANDS).map((each) => each()))
    : [await load()];
  for (const command of commands) program.addCommand(inheritExit(command));
  try {
    await program.parseAsync([...args], { from: "user" });
  } catch (error) {
    Deno.exitCode = exitCodeOf(error);
  }
}

function inheritExit(command: Command): Command {
  command.exitOverride();
  command.commands.forEach((child) => inheritExit(child as Command));
  return command;
}

function exitCodeOf(error: unknown): number {
  // Commander has printed its own message; help and version end the program without a fault.
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
  console.error(`batuta: ${formatError(error)}`);
  return 1;
}
