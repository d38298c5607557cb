// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl provider` and its subcommands. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { ttlOption } from "../account/shared.ts";
import type { MachineVerb } from "./machines.ts";
import { commandGroup, dryRunOption, listCommand, serverCommand, yesOption } from "../options.ts";
import { outputOption } from "../output/formats.ts";
import { timeoutOption, waitingCommand } from "../wait_options.ts";

const ID_HELP = "provider ID";

function onMachines(verb: MachineVerb, description: string, until?: string) {
  const command = until === undefined
    ? serverCommand(verb, description)
    : waitingCommand(verb, description, { wait: undefined, until, timeout: "30m" });
  return command.argument("<machine...>", "machine UUIDs or hostnames")
    .addOption(dryRunOption())
    .action(async (machines, options) =>
      (await import("./machines.ts")).runOnMachines(verb, machines, options)
    );
}

/** A command that prints a new provider key; `create` registers the provider first. */
export function providerKeyCommand(name: "key" | "provider" | "create"): CommandUnknownOpts {
  const isNew = name === "create";
  const action = isNew ? "register a provider" : "create a new key for a provider";
  return serverCommand(name, `${action} and print the key as environment variables`)
    .argument("<id>", "ID that the infrastructure provider is started with")
    .addOption(ttlOption())
    .option(
      "--advertised-endpoint <url>",
      "URL of this server that the infrastructure provider connects to, printed with the key",
    )
    .action(async (id, options) => (await import("./key.ts")).runKey(id, options, isNew));
}

/** The command `provider`. */
export function providerCommand(): CommandUnknownOpts {
  return commandGroup("provider", "manage infrastructure providers", [
    listCommand("list all providers")
      .action(async (options) => (await import("./status.ts")).runProviderList(options)),
    serverCommand(
      "status",
      "show the machine requests or machines of a provider, and their blockers",
    )
      .argument("<id>", ID_HELP)
      .addOption(outputOption())
      .action(async (id, options) => (await import("./status.ts")).runProviderStatus(id, options)),
    providerKeyCommand("create"),
    providerKeyCommand("key"),
    serverCommand("set", "select how the new machines of a provider join")
      .argument("<id>", ID_HELP)
      .addOption(
        new Option(
          "--join-transport <transport>",
          "plaintext, for a provider that does not pass on the join CA, sends its join token and its machines' node tokens unencrypted",
        ).choices(["tls", "plaintext"] as const).makeOptionMandatory(),
      )
      .addOption(yesOption())
      .addOption(dryRunOption())
      .action(async (id, options) => (await import("./set.ts")).runProviderSet(id, options)),
    serverCommand("delete", "delete a provider that has no machines in use, or one machine request")
      .argument("<id>", ID_HELP)
      .option(
        "--request <name>",
        "delete only this machine request (a machine ordered from the provider), not the provider; its machine leaves its cluster and is deprovisioned",
      )
      .option(
        "--force",
        "delete without waiting for the infrastructure provider to deprovision its machines; they may keep running",
      )
      .addOption(yesOption())
      .addOption(timeoutOption("10m"))
      .addOption(dryRunOption())
      .action(async (id, options) => (await import("./remove.ts")).runProviderRemove(id, options)),
    onMachines(
      "accept",
      "allow a static (bare-metal) provider to wipe machines and offer them to clusters",
      "the provider reports them as ready to use",
    )
      .option("--wipe", "confirm that all disks of the machines will be wiped"),
    onMachines(
      "reject",
      "tell a static provider not to manage machines; they boot from their own disks",
    ),
    onMachines("cordon", "stop a static provider from wiping, rebooting or powering machines"),
    onMachines("uncordon", "let a static provider manage cordoned machines again"),
    onMachines(
      "power-cycle",
      "power-cycle machines through their BMC, without draining them",
      "the provider has done it",
    ),
  ]).alias("infraprovider");
}
