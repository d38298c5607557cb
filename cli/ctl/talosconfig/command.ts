// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl talosconfig`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { clusterFirst, clusterOption, serverCommand } from "../options.ts";

/** The command `talosconfig`. */
export function talosconfigCommand(): CommandUnknownOpts {
  return serverCommand("talosconfig", "add a talosctl context that connects through the server")
    .argument("[cluster]", "cluster name (default: a context for all machines)")
    .argument(
      "[file]",
      'file to update, or "-" to print (default: $TALOSCONFIG or ~/.talos/config)',
    )
    .option("--file <path>", "talosconfig file to update; use this when you give no cluster name")
    .option(
      "--force",
      "replace an existing talosconfig context of the same name that has another endpoint",
    )
    .option(
      "--break-glass",
      "issue an emergency certificate for direct Talos API access that bypasses the server; marks the cluster as tainted (credentials exist outside the server's control)",
    )
    .addOption(clusterOption())
    .action(async (first, second, options) => {
      const [cluster, file] = clusterFirst(options, first, second);
      await (await import("./talosconfig.ts")).runTalosconfig(cluster, {
        ...(file === undefined ? {} : { file }),
        ...options,
      });
    });
}
