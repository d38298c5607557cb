// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, throws } from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "./command.ts";
import { EVERYDAY_TASKS } from "./everyday.ts";

const namesOf = (only?: string): string[] => ctlCommand(only).commands.map((each) => each.name());

Deno.test("each subcommand of ctl can be declared without most others", () => {
  for (const name of namesOf()) {
    const names = namesOf(name);
    ok(names.includes(name) && names.length < 10, `"${name}" declares ${names}`);
  }
});

Deno.test("help and unknown words get all subcommands of ctl", () => {
  for (const word of ["help", "--help", "clustr", "constructor"]) {
    deepStrictEqual(namesOf(word), namesOf());
  }
});

Deno.test("every command of ctl accepts --yes and -y", () => {
  const leavesOf = (command: CommandUnknownOpts): CommandUnknownOpts[] =>
    command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
  const leaves = leavesOf(ctlCommand()).filter((each) => each.name() !== "complete");
  ok(leaves.length > 100);
  for (const command of leaves) {
    const name = `${command.parent?.name()} ${command.name()}`;
    for (const flag of ["--yes", "-y"]) {
      command.setOptionValue("yes", undefined);
      deepStrictEqual(command.parseOptions([flag]).unknown, [], name);
      deepStrictEqual(command.getOptionValue("yes"), true, name);
    }
  }
});

function helpOf(line: string): string {
  const words = line.split(" ");
  let text = "";
  const capture = (command: CommandUnknownOpts): CommandUnknownOpts => {
    command.commands.forEach(capture);
    return command.exitOverride().configureOutput({ writeOut: (part) => void (text += part) });
  };
  throws(() => capture(ctlCommand(words[0])).parse(words, { from: "user" }), { exitCode: 0 });
  return text;
}

Deno.test("a help lists at most 15 commands, and --all the others but no former spelling", () => {
  const listed = (line: string) =>
    [
      ...helpOf(line).replace(/^Everyday[^]*/m, "").matchAll(
        /^ {2}([a-z-]+) \[(?:options|command)\]|^ {2}([a-z]+) {3,}/gm,
      ),
    ]
      .map(([, name, group]) => name ?? group);
  const groups = [["", "audit", "token"], ["cluster ", "rotate", "repair"], [
    "machine ",
    "split",
    "",
  ]];
  for (const [group, rare, former] of groups) {
    const [short, full] = [listed(`${group}--help`), listed(`${group}--help --all`)];
    ok(short.length > 10 && short.length <= 15, `${group}lists ${short}`);
    ok(!short.includes(rare) && full.includes(rare) && !full.includes(former), `${group}: ${full}`);
  }
});

Deno.test("the help names every everyday task, with options that exist", () => {
  const help = helpOf("--help");
  for (const [task, line] of EVERYDAY_TASKS) {
    ok(help.includes(task), task);
    const words = line.split(" ");
    const usage = helpOf(`${words.slice(0, 3).join(" ")} --help`);
    for (const flag of words.filter((word) => word.startsWith("--"))) {
      ok(new RegExp(`^  (?:-\\w, )?${flag} `, "m").test(usage), line);
    }
  }
});
