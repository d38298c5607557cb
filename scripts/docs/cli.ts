// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the CLI reference from the declarations of the commands. @module */

import { type Argument, Command } from "commander";
import { SUBCOMMANDS } from "../../cli/program.ts";
import { anchor, code, page, sentence, table } from "./markdown.ts";

/** The `batuta` command with all of its subcommands loaded. */
export async function loadProgram(): Promise<Command> {
  const program = new Command("batuta");
  for (const load of Object.values(SUBCOMMANDS)) program.addCommand(await load());
  return program;
}

function lineage(command: Command): Command[] {
  return command.parent === null ? [command] : [...lineage(command.parent), command];
}

function fullName(command: Command): string {
  return lineage(command).map((each) => each.name()).join(" ");
}

function subcommands(command: Command): Command[] {
  return command.createHelp().visibleCommands(command).filter((each) => each.name() !== "help");
}

function descendants(command: Command): Command[] {
  return subcommands(command).flatMap((each) => [each, ...descendants(each)]);
}

function linkTo(command: Command): string {
  return `[${code(command.name())}](#${anchor(fullName(command))})`;
}

/** Only the long top-level lists repeat the descriptions that follow them. */
function renderIndex(command: Command): string {
  const children = subcommands(command);
  if (lineage(command).length > 2 || children.length < 10) {
    return `Commands: ${children.map(linkTo).join(", ")}.`;
  }
  return table(
    ["Command", "Description"],
    children.map((each) => [linkTo(each), sentence(each.summary() || each.description())]),
  );
}

interface Parameter {
  readonly kind: keyof typeof COMMON_FROM;
  readonly name: string;
  readonly term: string;
  readonly description: string;
}

/** How many commands must have the same parameter for it to be described only once. */
const COMMON_FROM = {
  option: 4,
  argument: 10,
  requiredOption: Infinity,
  optionalArgument: Infinity,
};

/** Whether a description, such as "name of the context", has only words of the usage line. */
function repeatsUsage(command: Command, argument: Argument): boolean {
  const known = `name of the ${fullName(command)} ${argument.name()}`.split(" ");
  return command.createHelp().argumentDescription(argument).toLowerCase().split(" ")
    .every((word) => word === "" || known.includes(word));
}

/** Arguments and options. An option that a parent command declares is listed only there. */
function parametersOf(command: Command): Parameter[] {
  const help = command.createHelp();
  const inherited = lineage(command).slice(0, -1).flatMap(({ options }) => options)
    .map(({ flags }) => flags);
  const described = help.visibleArguments(command).filter((each) => !repeatsUsage(command, each));
  return [
    ...described.map((argument): Parameter => ({
      kind: argument.required ? "argument" : "optionalArgument",
      name: argument.name(),
      term: help.argumentTerm(argument),
      description: sentence(help.argumentDescription(argument)),
    })),
    ...help.visibleOptions(command)
      .filter(({ long, flags }) => long !== "--help" && !inherited.includes(flags))
      .map((option): Parameter => ({
        kind: option.mandatory ? "requiredOption" : "option",
        name: option.long ?? option.flags,
        term: option.flags,
        description: (option.mandatory ? "Required. " : "") +
          sentence(help.optionDescription(option)),
      })),
  ];
}

function textOf({ term, description }: Parameter): string {
  return `${term} ${description}`;
}

/** The parameters that many commands repeat. Of a name's meanings, only the most frequent counts. */
function commonParameters(commands: readonly Command[]): Parameter[] {
  const byName = Map.groupBy(commands.flatMap(parametersOf), ({ name }) => name);
  return [...byName.values()].flatMap((uses) => {
    const [most = []] = [...Map.groupBy(uses, textOf).values()].sort((a, b) => b.length - a.length);
    return most.slice(0, 1).filter(({ kind }) => most.length >= COMMON_FROM[kind]);
  }).sort((a, b) => a.name < b.name ? -1 : 1);
}

function renderParameters(parameters: readonly Parameter[]): string {
  return table(
    ["Argument or option", "Description"],
    parameters.map(({ term, description }) => [code(term), description]),
  );
}

/** Renders a subcommand of `batuta`, its common parameters, and all commands below it. */
export function renderChapter(root: Command): string[] {
  const commands = descendants(root);
  const repeated = commonParameters(commands);
  // A link to a single row is no shorter than the row.
  const common = repeated.length > 1 ? repeated : [];
  const commonTexts = new Set(common.map(textOf));
  const commonHeading = `Common ${root.name()} options`;
  const render = (command: Command): string[] => {
    const { own = [], shared = [] } = Object.groupBy(
      parametersOf(command),
      (each) => commonTexts.has(textOf(each)) ? "shared" : "own",
    );
    const names = shared.filter(({ kind }) => kind === "option").map(({ name }) => code(name));
    const aliases = command.aliases().map(code).join(", ");
    const hasArguments = command.usage().replace(/\[(?:options|command)\]/g, "").trim() !== "";
    return [
      `${command === root ? "##" : "###"} ${fullName(command)}`,
      sentence(command.description()) + (aliases && ` Aliases: ${aliases}.`),
      hasArguments && `\`\`\`text\n${fullName(command)} ${command.usage()}\n\`\`\``,
      own.length > 0 && renderParameters(own),
      names.length > 0 && `[Common options](#${anchor(commonHeading)}): ${names.join(", ")}.`,
      subcommands(command).length > 0 && renderIndex(command),
    ].filter((block) => block !== false);
  };
  return [
    ...render(root),
    ...common.length > 0 ? [`### ${commonHeading}`, renderParameters(common)] : [],
    ...commands.flatMap(render),
  ];
}

/** Renders `docs/reference/cli.md`. */
export async function renderCli(): Promise<string> {
  const program = await loadProgram();
  return page("CLI reference", "cli/", [
    "Every command accepts `--help`. The options of a command also apply to its subcommands.\n" +
    "Common options and arguments are described once, and each command names those that it takes.\n" +
    "Exit codes are 0 for success, 1 for a failure, and 2 for wrong usage or an invalid\n" +
    "configuration. [Command-line login](../access/users-and-sso.md#log-in-from-the-command-line)\n" +
    "lists the environment variables that `batuta ctl` reads.",
    renderIndex(program),
    ...subcommands(program).flatMap(renderChapter),
  ]);
}
