// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl disk`. @module */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { commandGroup, readingCommand } from "../options.ts";
import { outputOption } from "../output/formats.ts";

/** The command `disk`. */
export function diskCommand(): CommandUnknownOpts {
  return commandGroup("disk", "recover encrypted disks", [
    readingCommand(
      "recovery-key",
      "print the key that unlocks a cluster's disks without the server",
    )
      .argument("<cluster>", "cluster name, or the ID of a disk key")
      .action(async (cluster, options) =>
        (await import("./recovery_key.ts")).runRecoveryKey(cluster, options)
      ),
    new Command("passphrase")
      .description("print the LUKS passphrase of an encrypted partition; needs no server")
      .argument("[token]", 'file with the output of "cryptsetup token export"', "-")
      .requiredOption("--recovery-key-file <path>", "file with the cluster's recovery key")
      .addOption(outputOption("text"))
      .action(async (token, { recoveryKeyFile, output }) =>
        (await import("./passphrase.ts")).runPassphrase(token, recoveryKeyFile, output)
      ),
  ]);
}
