// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses every `ctl` command of the remedies, reasons and messages with the real CLI. @module */

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { CommanderError, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "../../cli/ctl/command.ts";
import { findPrintedCommands, MORE, type PrintedCommand, VALUE } from "./printed_commands.ts";

const ROOT = `${import.meta.dirname}/../..`;
const FOLDERS = [
  "access",
  "adapters",
  "cli",
  "controllers",
  "lib",
  "link",
  "resources",
  "server",
  "talos",
  "ui",
];
/** Tests, and the scripts that a shell runs to complete a word. */
const NOT_FOR_PEOPLE = /_test\.|\/testing|^cli\/ctl\/completion\.ts$/;
const INCOMPLETE = ["missingArgument", "optionMissingArgument", "missingMandatoryOptionValue"]
  .map((code) => `commander.${code}`);

function isValue(word: string): boolean {
  return word.includes(VALUE) || word === MORE;
}

/** Why the CLI refuses a command, or why its help does not have it. */
function findFault({ words, isMention }: PrintedCommand): string | undefined {
  const ctl = ctlCommand(words[0]);
  let command: CommandUnknownOpts = ctl;
  for (const word of words) {
    if (command.commands.length === 0 || word.startsWith("-")) break;
    if (isValue(word)) return undefined;
    const child = command.createHelp().visibleCommands(command).find((each) =>
      each.name() === word
    );
    if (child === undefined) return `the help has no command "${word}"`;
    command = child;
  }
  if (command.commands.length > 0 || words.includes("--help")) return undefined;
  const hidden = command.options.find(({ long = "", hidden }) => hidden && words.includes(long));
  if (hidden !== undefined) return `the help has no option ${hidden.long}`;
  command.action(() => {}).exitOverride().configureOutput({ writeErr: () => {} });
  try {
    ctl.parse(words.filter((word) => word !== MORE), { from: "user" });
    return undefined;
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (INCOMPLETE.includes(error.code) && (isMention || words.includes(MORE))) return undefined;
    const isAboutValue = error.code === "commander.invalidArgument" &&
      error.message.includes(VALUE);
    return isAboutValue ? undefined : error.message.split("\n")[0];
  }
}

Deno.test("the CLI accepts every command that the product prints", () => {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(`${ROOT}/${folder}`, { recursive: true }).map((name) => `${folder}/${name}`)
  ).filter((file) => /\.tsx?$/.test(file) && !NOT_FOR_PEOPLE.test(file));
  const commands = files.flatMap((file) => {
    const source = Deno.readTextFileSync(`${ROOT}/${file}`);
    if (!/^(?!\s*[/*]).*\b(?:ctl[ (]|commandRemedy)/m.test(source)) return [];
    return findPrintedCommands(file, source).map((command) => ({ ...command, file }));
  });
  ok(commands.some(({ words }) => words.join(" ") === "cluster recover VALUE --without VALUE"));
  const faults = commands.flatMap((command) => {
    const fault = findFault(command);
    return fault ? `${command.file}:${command.line}: ${command.words.join(" ")}: ${fault}` : [];
  });
  deepStrictEqual(faults, []);
});

Deno.test("a wrong command is found in each form", () => {
  const cases = [
    ['const text = "Then run `ctl machine " + "release`."', /missing required argument/],
    ["sh`batuta ctl machine release ${id} --hard`", /unknown option/],
    ['ctl("cluster", "heal", id)', /no command "heal"/],
    [
      'commandRemedy("", ["cluster", "recover", id, ...all ? [] : ["--without"]])',
      /argument missing/,
    ],
  ] as const;
  for (const [source, fault] of cases) {
    match(findPrintedCommands("a.ts", source).map(findFault).join(), fault);
  }
});
