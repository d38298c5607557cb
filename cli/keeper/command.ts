// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta keeper`: the server of Soul Stack. @module */

import { Command } from "commander";
import { versionCommand } from "../version.ts";

export function keeperCommand(): Command {
  const keeper = new Command("keeper").description("the server of Soul Stack");
  const configured = (name: string, description: string) =>
    keeper.command(name).description(description).option(
      "--config <file>",
      "configuration document",
      "/etc/keeper/keeper.yml",
    );
  configured("run", "run one instance").action(async (options) =>
    await (await import("./actions.ts")).run(options)
  );
  configured("init", "prepare the database and make the first operator")
    .requiredOption("--archon <aid>", "the operator's identifier")
    .option("--jwt-file <file>", 'a new file for the token, "-" for standard output', "archon.jwt")
    .option("--reissue", "give another token to an operator who has lost theirs")
    .action(async (options) => await (await import("./actions.ts")).init(options));
  configured("check", "try the configuration, Vault, PostgreSQL and Redis, and change nothing")
    .action(async (options) => await (await import("./actions.ts")).check(options));
  keeper.command("lab").description("show two Keepers and three agents at work on this machine")
    .option("--once", "end after the tour").action(async (options) =>
      await (await import("./lab.ts")).runLab(options)
    );
  return keeper.addCommand(versionCommand());
}
