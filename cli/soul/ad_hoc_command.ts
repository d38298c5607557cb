// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the arguments and options of `soulctl ssh`. @module */

import { Command, InvalidArgumentError } from "commander";
import { parseDuration } from "../../lib/lang/duration.ts";
import type { AdHocOptions } from "./ad_hoc.ts";
import { outputOption } from "./apply_command.ts";
import { addHostOptions } from "./host_options.ts";

const EXIT_CODES = `
Exit codes: 0 done, 1 failed on a host, 2 invalid usage, 5 a host is unreachable.`;

function parseTimeout(text: string): string {
  const seconds = parseDuration(text) ?? 0;
  if (seconds > 0) return `${Math.ceil(seconds * 1000)}ms`;
  throw new InvalidArgumentError('It must be a duration such as "90s" or "5m".');
}

export function adHocCommand(): Command {
  return addHostOptions(
    new Command("ssh")
      .description("run one shell command or module on hosts over SSH, without a Keeper")
      .argument(
        "[command...]",
        'the shell command, after "--"; with --module, its parameters as NAME=VALUE',
      )
      .option(
        "-m, --module <name>",
        "module to run in place of a command, such as core.pkg.installed",
      )
      .option("--timeout <duration>", "stop the command after this duration", parseTimeout)
      .option("--dry-run", "show the changes of the module without making them")
      .addOption(outputOption()),
  )
    .addHelpText("after", EXIT_CODES)
    .action(async (words: string[], options: AdHocOptions) => {
      Deno.exitCode = await (await import("./ad_hoc.ts")).runAdHoc(words, options);
    });
}
