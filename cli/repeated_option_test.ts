// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, throws } from "node:assert/strict";
import { Command, CommanderError } from "commander";
import { SUBCOMMANDS } from "./program.ts";
import { refuseRepeatedTargets } from "./repeated_option.ts";

function commandsOf(command: Command): Command[] {
  command.exitOverride().configureOutput({ writeErr: () => {} });
  return [command, ...command.commands.flatMap(commandsOf)];
}

function parse(...args: string[]): unknown {
  const command = new Command().option("-l, --selector <terms>").option("-o, --output <format>");
  commandsOf(command).forEach(refuseRepeatedTargets);
  return command.parse(args, { from: "user" }).opts();
}

Deno.test("a second selector is refused with the selector that combines both", () => {
  throws(() => parse("-l", "env=test", "--selector=site=north"), /write "env=test,site=north"/);
});

Deno.test("the same target may be repeated, and the last output format wins", () => {
  deepStrictEqual(parse("-la", "-la", "-oyaml", "-ojson"), { selector: "a", output: "json" });
});

Deno.test("no command drops a value of an option that names its targets", async () => {
  const roots = await Promise.all(Object.values(SUBCOMMANDS).map((load) => load()));
  roots.forEach(refuseRepeatedTargets);
  const isTarget =
    /<(cluster|machine|node|terms|set|sid|coven)s?>|--(selector|cluster|machine|file|disk|host) </;
  const targets = roots.flatMap(commandsOf).flatMap((command) =>
    command.options.filter(({ flags }) => isTarget.test(flags))
      .map((option) => ({ command, option }))
  );
  ok(targets.length > 50);
  const dropping = targets.filter(({ command, option }) => {
    try {
      command.parseOptions([`${option.long}=one`, `${option.long}=two`]);
      return !/one.*two/.test(JSON.stringify(command.getOptionValue(option.attributeName())));
    } catch (error) {
      ok(error instanceof CommanderError);
      match(error.message, /is repeated/);
      return false;
    }
  });
  deepStrictEqual(dropping.map(({ command, option }) => `${command.name()} ${option.flags}`), []);
});
