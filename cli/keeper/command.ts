// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the command `batuta keeper`, which runs the Soul Stack server. @module */

import { Command } from "commander";
import { versionCommand } from "../version.ts";

export function keeperCommand(): Command {
  const keeper = new Command("keeper").description(
    "run and set up the Keeper, the Soul Stack server",
  );
  const configured = (name: string, description: string) =>
    keeper.command(name).description(description).option(
      "--config <file>",
      "path of the configuration file",
      "/etc/keeper/keeper.yml",
    );
  configured("run", "run one Keeper instance").action(async (options) =>
    await (await import("./actions.ts")).run(options)
  );
  configured("init", "initialize the database and create the first operator")
    .option("--archon <aid>", "ID of the first operator (Archon); required without --setup")
    .option(
      "--jwt-file <file>",
      'new file to write the API token (JWT) of the operator to, or "-" for stdout',
      "archon.jwt",
    )
    .option("--credential-out <file>", "another name for --jwt-file")
    .option("--reissue", "issue a new token for an existing operator who lost the old one")
    .option(
      "--setup",
      "first set up Vault, the certificate and the configuration file; reads VAULT_ADDR, VAULT_TOKEN (of an administrator), KEEPER_POSTGRES_DSN and KEEPER_REDIS_PASSWORD",
    )
    .option("--name <names...>", "with --setup: DNS names and IP addresses of this Keeper")
    .option("--host-domain <domains...>", "with --setup: domains whose hosts may get a certificate")
    .option("--redis <address>", "with --setup: address of Redis, as host:port")
    .option("--kid <id>", "with --setup: unique ID of this Keeper instance")
    .action(async (options) => await (await import("./actions.ts")).init(options));
  configured(
    "rotate-key",
    "replace the key that encrypts the secrets in the database; needs stopped Keepers and a Vault administrator's token in VAULT_TOKEN",
  ).action(async (options) => await (await import("./actions.ts")).rotateKey(options));
  configured("check", "test the configuration and the connections to Vault, PostgreSQL and Redis")
    .action(async (options) => await (await import("./actions.ts")).check(options));
  keeper.command("lab").description("run a demo with two Keepers and three agents on this machine")
    .option("--once", "exit when the demo has finished").action(async (options) =>
      await (await import("./lab.ts")).runLab(options)
    );
  return keeper.addCommand(versionCommand());
}
