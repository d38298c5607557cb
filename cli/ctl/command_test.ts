// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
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
