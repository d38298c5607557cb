// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the arguments and options of `soulctl apply`, which configures the local host, or hosts
 * over SSH, without a Keeper server.
 *
 * @module
 */

import { Command, Option } from "commander";
import { collect } from "../repeated_option.ts";
import { usageError } from "../usage.ts";
import { startAgent } from "./agent_process.ts";
import { addHostOptions, hasHosts, HOST_GROUP } from "./host_options.ts";
import type { ApplyOptions } from "./local_order.ts";

const EXIT_CODES = `
Exit codes: 0 done, 1 a task failed or selected work is open, 2 refused before any change;
with --check: 3 something would change, 4 nothing known would, but a task cannot tell;
over SSH: 5 a host is unreachable, and nothing was changed.`;

export function outputOption(): Option {
  return new Option("-o, --output <format>", "output format; json prints one object per line")
    .choices(["text", "json"]).default("text");
}

export function applyCommand(): Command {
  return addHostOptions(addSecretOptions(describeApply())).addHelpText("after", EXIT_CODES).action(
    async (
      folder: string,
      scenario: string | undefined,
      options: ApplyOptions,
      command: Command,
    ) => {
      const isLocal = !hasHosts(options);
      // Ignoring such an option would change this host in place of the intended ones.
      const stray = isLocal &&
        command.options.find((option) =>
          option.helpGroupHeading === HOST_GROUP &&
          command.getOptionValueSource(option.attributeName()) === "cli"
        );
      if (stray) throw usageError(`${stray.long} needs --host or --inventory`);
      // Start the agent first, so that it collects host facts while the other modules load.
      const child = isLocal ? startAgent() : undefined;
      Deno.exitCode = await (await import("./apply.ts")).apply(child, folder, scenario, options);
    },
  );
}

function describeApply(): Command {
  return new Command("apply")
    .description(
      "bring this host, or hosts over SSH, into the state that a service or a destiny (task list) describes",
    )
    .argument("<folder>", "folder of a service or a destiny (a reusable task list)")
    .argument(
      "[scenario]",
      'scenario (named operation of the service) to run; default: the scenario with "create: true"',
    )
    .option(
      "-i, --input <name=value>",
      "an input parameter of the scenario or task list, or a JSON object of input values; repeatable",
      collect,
    )
    .option(
      "--input-file <file>",
      'file with input parameters of the scenario or task list, as YAML or JSON, "-" for standard input; repeatable',
      collect,
    )
    .option(
      "--reset <fields>",
      "give these input fields of converge their defaults again, such as port or db.port",
      collect,
    )
    .option("--dry-run", "show the changes without making them")
    .option("--check", "dry run; the exit code shows whether the host is in the desired state")
    .option(
      "-t, --tags <tags>",
      "run only the tasks with these tags; comma-separated or repeated",
      collect,
    )
    .option("--skip-tags <tags>", "skip the tasks with these tags", collect)
    .option(
      "--close-entries <ids>",
      'first close these journal entries without their work: IDs (on all hosts), hosts or "all"',
      collect,
    )
    .option("--no-diff", "do not print file diffs")
    .option(
      "--state <file>",
      "file that stores the state, input and journal of the incarnation (service instance)",
    )
    .option("--upgrade", "migrate a state file that has an older schema version")
    .option(
      "--name <name>",
      "name of the incarnation (service instance); default: the name of the service",
    )
    .option("--essence <file>", "file with values that override the service's parameters (essence)")
    .option(
      "--coven <labels>",
      "covens (group labels) of this host, comma-separated; repeatable",
      collect,
    )
    .option("--role <role>", "role of this host within the service, such as primary or replica")
    .option(
      "--destiny <folder>",
      "folder of a destiny (task list) that is not in or next to the service folder; repeatable",
      collect,
    )
    .addOption(outputOption());
}

function addSecretOptions(command: Command): Command {
  return command
    .option(
      "--secrets <file>",
      'file with the secrets for "vault:" references, used instead of Vault: a map from "mount/path" to fields',
    )
    .option(
      "--vault-password-file <file>",
      'file with a password of Ansible Vault, for the inventory and roles; "-" for standard input; repeatable',
      collect,
    );
}
