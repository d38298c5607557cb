// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines `batuta soulctl`, the command-line client for Soul Stack operators. @module */

import { Command, InvalidArgumentError } from "commander";
import { parseDuration } from "../../lib/lang/duration.ts";
import { collect } from "../repeated_option.ts";
import { adHocCommand } from "../soul/ad_hoc_command.ts";
import { applyCommand } from "../soul/apply_command.ts";
import { testCommand } from "../soul/cases_command.ts";
import { ACCESS_VERBS } from "./access_verbs.ts";
import { BATCH_VERBS } from "./batch_verbs.ts";
import { journalCommand } from "./journal_command.ts";
import { REGISTRY_VERBS } from "./registry_verbs.ts";
import { RUN_VERBS } from "./run_verbs.ts";
import { CONFIG, option, OUTPUT, type Verb } from "./verb.ts";

const GROUPS: Readonly<Record<string, string>> = {
  incarnation: "manage incarnations (instances of services)",
  run: "list and start runs of scenarios and destinies",
  push: "apply a destiny (a reusable task list) directly to hosts",
  errand: "read and cancel errands (ad-hoc commands on one host)",
  batch: "manage batch jobs (voyages): one action on many hosts or incarnations",
  schedule: "manage schedules (cadences) that start batch jobs",
  souls: "manage hosts",
  "ssh-target": "manage the SSH connection settings of hosts",
  service: "manage services (Git repositories with scenarios)",
  settings: "manage the settings for all services",
  provider: "manage cloud accounts",
  profile: "manage templates for cloud machines",
  operator: "manage operators (accounts of people and programs)",
  role: "manage roles and their permissions",
  audit: "read the audit log",
};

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
  if (verb.details) command.addHelpText("after", `\n${verb.details}`);
  if (operands) command.arguments(operands);
  for (const each of verb.options ?? []) command.addOption(each);
  if (verb.contract) {
    command.option(
      "-i, --input <name=value>",
      "an input parameter of the run, or a JSON object of input values; repeatable",
      collect,
    )
      .option(
        "--input-file <file>",
        'file with input parameters of the run, as YAML or JSON, "-" for standard input; repeatable',
        collect,
      );
  }
  if (verb.follows) {
    command.addOption(
      option("--wait", "follow the run, and exit with code 1 if it fails").hideHelp(
        verb.follows === "always",
      ),
    )
      .option(
        "--wait-timeout <duration>",
        "stop waiting for the run after this duration; the run continues",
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
    Deno.exitCode = await (await import("./execute.ts")).executeVerb(
      verb,
      Object.fromEntries(fields),
    );
  });
}

export function soulctlCommand(): Command {
  const soulctl = new Command("soulctl").description(
    "manage a Soul Stack server (Keeper), or apply a service or destiny without one",
  ).addCommand(applyCommand()).addCommand(adHocCommand()).addCommand(testCommand()).addCommand(
    journalCommand(),
  );
  const archon = soulctl.command("archon").description("manage your login as an operator (Archon)");
  archon.command("login").description("verify an operator token and save it as your login")
    .requiredOption("--keeper-url <url>", "URL of the Keeper's API")
    .requiredOption("--jwt-file <file>", 'file with the token, or "-" for standard input')
    .option("--ca <file>", "CA certificate to verify the Keeper with")
    .option("--cert <file>", "client certificate, if the Keeper asks for one")
    .option("--key <file>", "private key of the client certificate").addOption(CONFIG)
    .action(async (options) => await (await import("./credentials.ts")).logIn(options));
  archon.command("logout").description("log out of the Keeper: delete the saved token").addOption(
    CONFIG,
  ).action(async (
    options,
  ) => (await import("./credentials.ts")).logOut(options));
  for (const verb of [...RUN_VERBS, ...BATCH_VERBS, ...REGISTRY_VERBS, ...ACCESS_VERBS]) {
    addVerb(soulctl, verb);
  }
  return soulctl;
}
