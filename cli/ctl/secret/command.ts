// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl secret`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import {
  acceptRiskOption,
  commandGroup,
  dryRunOption,
  listCommand,
  serverCommand,
  yesOption,
} from "../options.ts";

function writeCommand(name: string, description: string) {
  return serverCommand(name, description).addOption(dryRunOption()).addOption(yesOption())
    .addOption(acceptRiskOption())
    .option("--force", "store the value even if a machine would get an invalid configuration");
}

/** The command `secret`. */
export function secretCommand(): CommandUnknownOpts {
  const load = () => import("./secret.ts");
  return commandGroup(
    "secret",
    "manage write-only secrets for clusters, and credentials for URLs",
    [
      writeCommand("set", "create a secret or replace its value, which is read from standard input")
        .argument(
          "<cluster>",
          "cluster name, which need not exist yet, or the URL that may get the value",
        )
        .argument("<name>", "secret name")
        .option("--from-file <path>", "read the value from a file")
        .addOption(
          new Option("--from-env <variable>", "read the value from an environment variable")
            .conflicts("fromFile"),
        )
        .action(async (cluster, name, options) => (await load()).runSet(cluster, name, options)),
      writeCommand("revert", "give a secret its previous value again, as a new version")
        .argument("<cluster>", "cluster name or URL")
        .argument("<name>", "secret name")
        .option("--to-version <number>", "one of the five earlier versions, instead of the last")
        .action(async (cluster, name, options) => (await load()).runRevert(cluster, name, options)),
      listCommand("list secrets and the resources that use them, without their values")
        .argument("[cluster]", "cluster name or URL (default: all)")
        .action(async (cluster, options) => (await load()).runList(cluster ?? "", options)),
      serverCommand("delete", "delete a secret that no resource uses")
        .argument("<cluster>", "cluster name or URL")
        .argument("<name>", "secret name")
        .addOption(yesOption())
        .action(async (cluster, name, options) => (await load()).runDelete(cluster, name, options)),
    ],
  );
}
