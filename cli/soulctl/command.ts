// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta soulctl`: the operator's command of Soul Stack. @module */

import { Command, InvalidArgumentError } from "commander";
import { parseDuration } from "../../lang/duration.ts";
import { collect } from "../repeated_option.ts";
import { applyCommand } from "../soul/apply_command.ts";
import { ACCESS_VERBS } from "./access_verbs.ts";
import { REGISTRY_VERBS } from "./registry_verbs.ts";
import { RUN_VERBS } from "./run_verbs.ts";
import { option, type Verb } from "./verb.ts";

const GROUPS: Readonly<Record<string, string>> = {
  incarnation: "instances of services",
  run: "runs of scenarios and destinies",
  push: "destinies for listed hosts",
  souls: "hosts",
  "ssh-target": "how hosts are reached by SSH",
  service: "services in git",
  settings: "what holds for all services",
  provider: "cloud accounts",
  profile: "templates of cloud machines",
  operator: "people and programs that may ask",
  role: "what operators may do",
  audit: "who changed what",
};

const CONFIG = option(
  "--config <file>",
  "credentials; by default $SOULCTL_CONFIG, or ~/.config/soul-stack/credentials.yaml",
);
const OUTPUT = option("-o, --output <format>", "by default table").choices([
  "table",
  "json",
  "yaml",
]);
const WEEK_SECONDS = 604_800;

function parseTimeout(text: string): number {
  const seconds = parseDuration(text) ?? 0;
  if (seconds > 0 && seconds <= WEEK_SECONDS) return Math.ceil(seconds * 1000);
  throw new InvalidArgumentError('It must be a duration such as "90s" or "5m", up to "168h".');
}

function addVerb(root: Command, verb: Verb): void {
  const [names = "", operands] = verb.usage.split(/ ([<[].*)/);
  const command = names.split(" ").reduce(
    (parent: Command, name) =>
      parent.commands.find((each) => each.name() === name) ??
        parent.command(name).description(GROUPS[name] ?? ""),
    root,
  ).description(verb.about);
  if (operands) command.arguments(operands);
  for (const each of verb.options ?? []) command.addOption(each);
  if (verb.contract) {
    command.option(
      "-i, --input <name=value>",
      "a value of the input, or a JSON object of them; repeatable",
      collect,
    )
      .option(
        "--input-file <file>",
        'input as YAML or JSON, "-" for standard input; repeatable',
        collect,
      );
  }
  if (verb.follows) {
    command.addOption(
      option("--wait", "follow the run, and end with 1 if it fails").hideHelp(
        verb.follows === "always",
      ),
    )
      .option(
        "--wait-timeout <duration>",
        "stop following after this long; the run goes on",
        parseTimeout,
      );
  }
  command.addOption(OUTPUT).addOption(CONFIG).action(async () => {
    const given = [
      ...Object.entries(command.opts()),
      ...command.registeredArguments.map((
        each,
        index,
      ) => [each.name(), command.processedArgs[index]]),
    ];
    const fields = given.map((
      [name, value],
    ) => [name.replace(/-|(?=[A-Z])/g, "_").toLowerCase(), value]);
    Deno.exitCode = await (await import("./carry_out.ts")).carryOut(
      verb,
      Object.fromEntries(fields),
    );
  });
}

export function soulctlCommand(): Command {
  const soulctl = new Command("soulctl").description(
    "operate a Keeper of Soul Stack, or apply sources to this host",
  ).addCommand(applyCommand());
  const archon = soulctl.command("archon").description("your own login");
  archon.command("login").description("try a token and keep it")
    .requiredOption("--keeper-url <url>", "where the Keeper answers")
    .requiredOption("--jwt-file <file>", 'the token, "-" for standard input')
    .option("--ca <file>", "the authority of the Keeper's certificate").addOption(CONFIG)
    .action(async (options) => await (await import("./credentials.ts")).logIn(options));
  archon.command("logout").description("forget the token").addOption(CONFIG).action(async (
    options,
  ) => (await import("./credentials.ts")).logOut(options));
  for (const verb of [...RUN_VERBS, ...REGISTRY_VERBS, ...ACCESS_VERBS]) addVerb(soulctl, verb);
  return soulctl;
}
