// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `soulctl apply`: a run on this host, without a Keeper.
 *
 * @module
 */

import { Command, Option } from "commander";
import { collect } from "../repeated_option.ts";
import { startAgent } from "./agent_process.ts";
import type { ApplyOptions } from "./local_order.ts";

const EXIT_CODES = `
Exit codes: 0 done, 1 a task failed, 2 refused before any change;
with --check: 3 something would change, 4 nothing known would, but a task cannot tell.`;

export function applyCommand(): Command {
  return new Command("apply")
    .description("bring this host into the state that a service or a destiny describes")
    .argument("<folder>", "a service or a destiny")
    .argument("[scenario]", 'of a service; by default the one with "create: true"')
    .option(
      "-i, --input <name=value>",
      "a value of the input, or a JSON object of them; repeatable",
      collect,
    )
    .option(
      "--input-file <file>",
      'input as YAML or JSON, "-" for standard input; repeatable',
      collect,
    )
    .option("--secrets <file>", 'what "vault:" references read: a map from "mount/path" to fields')
    .option("--dry-run", "tell what would change, and change nothing")
    .option("--check", "a dry run whose exit code tells whether the host is as described")
    .option("--no-diff", "leave the differences of files out")
    .option("--state <file>", "where the state of the incarnation is kept")
    .option("--upgrade", "migrate a state of an older version")
    .option("--name <name>", "of the incarnation; by default that of the service")
    .option("--essence <file>", "values that overrule the essence of the service")
    .option("--coven <labels>", "covens of this host, with commas; repeatable", collect)
    .option("--role <role>", "role of this host")
    .option(
      "--destiny <folder>",
      "a destiny that lies neither in nor beside the service; repeatable",
      collect,
    )
    .addOption(
      new Option("-o, --output <format>", "json: one object a line").choices(["text", "json"])
        .default("text"),
    )
    .addHelpText("after", EXIT_CODES)
    .action(async (folder: string, scenario: string | undefined, options: ApplyOptions) => {
      // The agent starts and gathers its facts while messages and language are loaded.
      const child = startAgent();
      const { LocalAgent } = await import("./local_agent.ts");
      await using agent = new LocalAgent(child);
      const { apply } = await import("./apply.ts");
      Deno.exitCode = await apply(agent, folder, scenario, options);
    });
}
