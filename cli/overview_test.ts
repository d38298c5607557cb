// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { SUBCOMMANDS } from "./program.ts";
import { declareProgram, type Subcommands } from "./run.ts";

Deno.test("the help lists each subcommand as it declares itself", async () => {
  const loaded = await declareProgram(SUBCOMMANDS, ["--help", ...Object.keys(SUBCOMMANDS)]);
  strictEqual((await declareProgram({}, ["--help"])).helpInformation(), loaded.helpInformation());
});

Deno.test("a command line loads only the subcommands that it names", async () => {
  const loadedBy = async (line: string): Promise<string[]> => {
    const names: string[] = [];
    const recorded: Subcommands = Object.fromEntries(
      Object.entries(SUBCOMMANDS).map(([name, load]) => [name, () => (names.push(name), load())]),
    );
    await declareProgram(recorded, line.split(" "));
    return names;
  };
  deepStrictEqual(await loadedBy("--help"), []);
  deepStrictEqual(await loadedBy("frobnicate"), []);
  deepStrictEqual(await loadedBy("help keeper"), ["keeper"]);
  deepStrictEqual(await loadedBy("-- version"), ["version"]);
  deepStrictEqual(await loadedBy("state backup"), ["state"]);
});
