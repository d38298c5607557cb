// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shell completion.
 *
 * The scripts ask `batuta ctl complete WORD…` for every word, so that types and IDs come from the
 * current server.
 *
 * @module
 */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { shellWord } from "../../lib/base/shell.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import type { ConnectOptions } from "./connect.ts";
import type * as Candidates from "./server_candidates.ts";
import { readContexts } from "./login/contexts.ts";
import { usageError } from "../usage.ts";

const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `_batuta_ctl() {
  local IFS=$'\\n'
  [ "\${COMP_WORDS[1]}" = ctl ] || return
  COMPREPLY=($(compgen -W "$(batuta ctl complete -- "\${COMP_WORDS[@]:2:COMP_CWORD-1}" 2>/dev/null)" \\
    -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _batuta_ctl batuta
`,
  zsh: `#compdef batuta
_batuta_ctl() {
  [ "$words[2]" = ctl ] || return
  compadd -- \${(f)"$(batuta ctl complete -- "\${(@)words[3,CURRENT]}" 2>/dev/null)"}
}
compdef _batuta_ctl batuta
`,
  fish: `complete -c batuta -n "__fish_seen_subcommand_from ctl" -f -a \\
  "(batuta ctl complete -- (commandline -opc)[3..] (commandline -ct) 2>/dev/null)"
`,
  // Windows PowerShell drops an empty argument, so a space stands for the word that has not begun.
  powershell: `Register-ArgumentCompleter -Native -CommandName batuta -ScriptBlock {
  param($word, $command, $cursor)
  $words = @($command.CommandElements | Where-Object { $_.Extent.EndOffset -lt $cursor } |
    ForEach-Object { $_.Extent.Text })
  if ($words[1] -ne 'ctl') { return }
  $words = @($words | Select-Object -Skip 2) + $(if ($word) { $word } else { ' ' })
  batuta ctl complete '--' @words 2>$null | Where-Object { $_.StartsWith($word) }
}
`,
};

/** Prints the completion script for a shell. */
export function runCompletion(shell: string): void {
  const script = Object.hasOwn(SCRIPTS, shell) ? SCRIPTS[shell] : undefined;
  if (script === undefined) {
    throw usageError(`no completion for "${shell}": use bash, zsh, fish or powershell`);
  }
  console.log(script.trimEnd());
}

/** The commands whose first argument is a resource type, each mapped to whether it accepts IDs. */
const TYPED: ReadonlyMap<string, boolean> = new Map([
  ["get", true],
  ["list", false],
  ["watch", true],
  ["edit", true],
  ["delete", true],
  ["explain", true],
  ["history", true],
]);

type Source = (read: typeof Candidates, state: State) => Promise<readonly string[]>;

/** Most words are commands or options, which need no client. */
async function askServer(options: ConnectOptions, source: Source): Promise<readonly string[]> {
  const { withState } = await import("./connect.ts");
  const read = await import("./server_candidates.ts");
  return await withState(options, (state) => source(read, state));
}

function idsOf(type: string): Source {
  return ({ completeId }, state) => completeId(state, type);
}

const MACHINES: Source = ({ completeMachine }, state) => completeMachine(state);

/** The source of candidates for each name of an argument or of an option's value. */
const SOURCES = new Map<string, Source>([
  ["machine", MACHINES],
  ["machines", MACHINES],
  ["cluster", idsOf("clusters")],
  ["class", idsOf("machineclasses")],
  ["talos", idsOf("talosversions")],
  ["kubernetes", idsOf("kubernetesversions")],
  ["patch", idsOf("configpatches")],
]);

/** The command that the words select, its arguments so far, and an option that lacks its value. */
function parseWords(words: readonly string[], commands: readonly CommandUnknownOpts[]) {
  let command: CommandUnknownOpts | undefined;
  let option: CommandUnknownOpts["options"][number] | undefined;
  const args: string[] = [];
  for (const word of words) {
    const children = command?.commands ?? commands;
    if (option !== undefined) option = undefined;
    else if (word.startsWith("-")) {
      // All commands take the connection options, also before their name.
      const known = command?.options.length ? command.options : commands[0]?.options;
      option = known?.find(({ long, short, required }) => required && [long, short].includes(word));
    } else if (children.length === 0) args.push(word);
    else {
      command = children.find((each) => [each.name(), ...each.aliases()].includes(word));
      if (command === undefined) return undefined;
    }
  }
  return { command, args, option };
}

function visibleNames(group: CommandUnknownOpts | null | undefined): string[] {
  return (group?.createHelp().visibleCommands(group) ?? []).map((each) => each.name())
    .filter((name) => name !== "help");
}

async function findCandidates(
  words: readonly string[],
  commands: readonly CommandUnknownOpts[],
  options: ConnectOptions,
): Promise<readonly string[]> {
  const parsed = parseWords(words.slice(0, -1), commands);
  if (parsed === undefined) return [];
  const { command, args: [type], option } = parsed;
  const from = (name = "") => {
    if (name === "context") {
      return readContexts().contexts.map(({ name }) => name).filter((id) => shellWord(id) === id);
    }
    const source = SOURCES.get(name);
    return source === undefined ? [] : askServer(options, source);
  };
  if (option !== undefined) {
    const value = /<(\w+)>/.exec(option.flags)?.[1];
    // The value of --patch is a file. The option's name tells what a "name" or "version" is of.
    const isGeneric = value === "name" || value === "version";
    return option.argChoices?.map((choice) => choice.replace(/=.*/, "=")) ??
      await from(isGeneric ? option.name().split("-").at(-1) : value === "patch" ? "" : value);
  }
  if (command === undefined) return visibleNames(commands[0]?.parent);
  if (command.commands.length > 0) return visibleNames(command);
  if (words.at(-1)?.startsWith("-")) {
    return command.options.flatMap(({ long, hidden }) => hidden ? [] : long ?? []);
  }
  const hasIds = commands.includes(command) ? TYPED.get(command.name()) : undefined;
  if (hasIds === undefined) {
    const name = command.registeredArguments[parsed.args.length]?.name();
    if (name !== "version") return await from(name);
    return await from(command.name() === "media" ? "talos" : "kubernetes");
  }
  if (type === undefined && command.name() === "explain") {
    return [...await from("cluster"), ...await from("machine")];
  }
  if (type === undefined) {
    return await askServer(options, ({ completeType }, state) => completeType(state));
  }
  return hasIds ? await askServer(options, idsOf(type)) : [];
}

/** Prints the candidates for the last word after `ctl`, one per line. */
export async function runComplete(
  words: readonly string[],
  commands: readonly CommandUnknownOpts[],
  options: ConnectOptions,
): Promise<void> {
  const found = await findCandidates(words, commands, options);
  if (found.length > 0) console.log(found.join("\n"));
}
