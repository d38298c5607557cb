// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the command line, revokes unneeded permissions, runs the subcommand and sets the exit
 * code.
 *
 * @module
 */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { Command, CommanderError } from "commander";
import { formatError } from "../lib/base/errors.ts";
import {
  commandWords,
  expandVersion,
  moveLeadingOptions,
  renameTalosContext,
} from "./leading_options.ts";
import { sanitizeConsole, writeOutput } from "./output_write.ts";
import { OVERVIEW } from "./overview.ts";
import { keepPermissions, permissionsOf, revokeSystemInfo } from "./permissions.ts";
import { findPlatformRefusal, HOST } from "./platform.ts";
import { refuseRepeatedTargets } from "./repeated_option.ts";
import { suggestCommand } from "./suggestions.ts";
import { prepareTerminal } from "./terminal.ts";

/** The loader of each subcommand, by name. It receives the next word of the command line. */
export type Subcommands = Readonly<Record<string, (next?: string) => Promise<Command>>>;

/** Runs the command line in a bundle that has only one subcommand, which a link may imply. */
export function runRole(name: string, load: Subcommands[string]): Promise<void> {
  return runSubcommand({ [name]: load }, Deno.args[0] === name ? Deno.args : [name, ...Deno.args]);
}

/** Runs a command line. Exit codes: 0 success, 1 failure, 2 invalid usage or configuration. */
export async function runSubcommand(
  subcommands: Subcommands,
  typed: readonly string[],
): Promise<void> {
  sanitizeConsole();
  const args = expandVersion(renameTalosContext(moveLeadingOptions(typed)));
  const refusal = findPlatformRefusal(HOST, commandWords(args));
  if (refusal !== undefined && !args.includes("--help") && !args.includes("-h")) {
    console.error(`batuta: ${refusal}`);
    Deno.exitCode = 2;
    return;
  }
  if (args[0] === "ctl") prepareTerminal();
  keepPermissions(permissionsOf(args));
  if (args[0] !== "soul") revokeSystemInfo();
  const name = args[0] ?? "";
  const program = await declareProgram(subcommands, args);
  inheritExit(program);
  refuseRepeatedTargets(program);
  try {
    await program.parseAsync([...args], { from: "user" });
  } catch (error) {
    Deno.exitCode = exitCodeOf(error);
    if (error instanceof CommanderError && error.code === "commander.unknownCommand") {
      if (name !== "ctl") suggestCtl(await subcommands.ctl?.(name), commandWords(args));
    }
  }
}

/** Declares `batuta` for a command line. Only the subcommands that it names are loaded. */
export async function declareProgram(
  subcommands: Subcommands,
  args: readonly string[],
): Promise<Command> {
  const program = new Command("batuta")
    .description("Manages Kubernetes clusters on Talos Linux, and ordinary Linux hosts");
  const [first = "", next] = args;
  const load = Object.hasOwn(subcommands, first) ? subcommands[first] : undefined;
  if (load !== undefined) return program.addCommand(await load(next));
  program.option("--version", "print the version").commandsGroup("This program:").helpCommand(true);
  for (const [heading, lines] of Object.entries(OVERVIEW)) {
    for (const [name, [usage, description]] of Object.entries<readonly [string, string]>(lines)) {
      const named = args.includes(name) ? await subcommands[name]?.() : undefined;
      const command = named ?? listedCommand(name, usage).description(description);
      program.addCommand(command.helpGroup(`${heading}:`));
    }
  }
  return program;
}

/** A command that only appears in the help. */
function listedCommand(name: string, usage: string): Command {
  const command = new Command(name);
  for (const word of usage.split(" ").filter(Boolean)) {
    if (word === "[options]") command.option("--any");
    else command.argument(word);
  }
  return command;
}

/** Names the command of `ctl` that the words select, if there is one. */
function suggestCtl(ctl: Command | undefined, words: readonly string[]): void {
  const found: string[] = [];
  let command = ctl;
  for (const word of words) {
    command = command?.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
    if (command !== undefined) found.push(command.name());
  }
  if (found.length > 0) return console.error(`Did you mean "batuta ctl ${found.join(" ")}"?`);
  const advice = ctl && suggestCommand(ctl as unknown as CommandUnknownOpts, [], words);
  if (advice !== undefined) console.error(advice);
}

function inheritExit(command: Command): void {
  command.exitOverride().configureOutput({
    writeOut: (text) => writeOutput(text),
    outputError: (text) => console.error(text.trimEnd()),
  });
  command.commands.forEach((child) => inheritExit(child as Command));
}

function exitCodeOf(error: unknown): number {
  // Commander has already printed its message. It also throws for help and version, with code 0.
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
  console.error(`batuta: ${formatError(error)}`);
  return 1;
}
