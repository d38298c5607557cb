// SPDX-License-Identifier: AGPL-3.0-or-later

/** The list of `batuta` subcommands. Each is loaded only when it is used. @module */

import process from "node:process";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { Command } from "commander";
import type { SubcommandName } from "./overview.ts";
import { withImpliedSubcommand } from "./roles.ts";
import { runSubcommand, type Subcommands } from "./run.ts";

/** Casts between the `Command` types of the two Commander packages, which export the same class. */
function plain(command: CommandUnknownOpts): Command {
  return command as unknown as Command;
}

/** The loader of each subcommand, in the order of `overview.ts`. */
export const SUBCOMMANDS: Subcommands = {
  check: async () => plain((await import("./check/command.ts")).checkCommand()),
  apply: async () => plain((await import("./apply/command.ts")).applyCommand()),
  ctl: async (next) => plain((await import("./ctl/command.ts")).ctlCommand(next)),
  config: async () => plain((await import("./config/command.ts")).configCommand()),
  schema: async () => plain((await import("./schema.ts")).schemaCommand()),
  lab: async () => (await import("./lab/command.ts")).labCommand(),
  init: async () => plain((await import("./init/command.ts")).initCommand()),
  serve: async () => (await import("./serve.ts")).serveCommand(),
  configure: async () => (await import("./configure.ts")).configureCommand(),
  key: async () =>
    (await import("./key.ts")).keyCommand().addCommand(
      plain((await import("./ctl/provider/command.ts")).providerKeyCommand("provider")),
    ),
  state: async () => (await import("./state.ts")).stateCommand(),
  backup: async () => (await import("./backup.ts")).backupCommand(),
  bundle: async () => plain((await import("./bundle/command.ts")).bundleCommand()),
  dictionary: async () => (await import("./dictionary.ts")).dictionaryCommand(),
  soulctl: async () => (await import("./soulctl/command.ts")).soulctlCommand(),
  keeper: async () => (await import("./keeper/command.ts")).keeperCommand(),
  soul: async () => (await import("./soul/soul.ts")).soulCommand(),
  "soul-lint": async () => (await import("./soul/lint.ts")).soulLintCommand(),
  version: async () => (await import("./server_version.ts")).serverVersionCommand(),
} satisfies Record<SubcommandName, Subcommands[string]>;

/** Runs a command line. */
export function run(typed: readonly string[]): Promise<void> {
  return runSubcommand(SUBCOMMANDS, withImpliedSubcommand(process.argv0, typed));
}
