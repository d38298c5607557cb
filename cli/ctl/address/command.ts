// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl address` and its subcommands. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import {
  acceptRiskOption,
  commandGroup,
  dryRunOption,
  serverCommand,
  yesOption,
} from "../options.ts";
import { outputOption } from "../output/formats.ts";

/** The command `address`. */
export function addressCommand(): CommandUnknownOpts {
  return commandGroup("address", "move machines and clients to a new address of the server", [
    serverCommand("status", "list what still uses a former address; fail while a machine does")
      .addOption(outputOption())
      .action(async (options) => (await import("./address.ts")).runAddressStatus(options)),
    serverCommand(
      "update-images",
      "put the server's address into the installed images of a cluster; reboots its machines",
    )
      .argument("<cluster>", "cluster name")
      .addOption(dryRunOption())
      .addOption(acceptRiskOption())
      .addOption(yesOption())
      .action(async (cluster, options) =>
        (await import("./address.ts")).runUpdateImages(cluster, options)
      ),
  ]);
}
