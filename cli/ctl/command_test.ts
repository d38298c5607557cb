// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "./command.ts";

const namesOf = (only?: string): string[] => ctlCommand(only).commands.map((each) => each.name());

Deno.test("each subcommand of ctl can be declared without most others", () => {
  for (const name of namesOf().filter((name) => name !== "complete")) {
    const names = namesOf(name);
    ok(names.includes(name) && names.length < 10, `"${name}" declares ${names}`);
  }
});

Deno.test("help, completion and unknown words get all subcommands of ctl", () => {
  for (const word of ["help", "--help", "complete", "clustr", "constructor"]) {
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
