// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta apply`. @module */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { collect } from "../repeated_option.ts";

/** The command `apply`. */
export function applyCommand(): CommandUnknownOpts {
  return new Command("apply")
    .description("roll rendered machine configurations out to any Talos cluster; needs no server")
    .requiredOption(
      "--config <path>",
      "the rendered machine configurations, a file or a folder; repeatable",
      collect,
    )
    .option(
      "--talosconfig <file>",
      "talosconfig with the role os:admin (default: $TALOSCONFIG or ~/.talos/config)",
    )
    .option(
      "--context, --talos-context <name>",
      "context in the talosconfig (default: its current context)",
    )
    .option(
      "--kubeconfig <file>",
      "its server is used for the control planes whose Kubernetes API is not directly reachable",
    )
    .option(
      "--nodes <addresses>",
      "comma-separated addresses of the nodes (default: found by cluster discovery)",
      collect,
    )
    .option("--settings <file>", "health checks, hooks, exempt workloads and the disruption budget")
    .option("--dry-run", "print the plan, and change nothing")
    .option("-y, --yes", "do not ask")
    .option("--retry", "try the files of a run that has stopped again")
    .option(
      "--accept-risk <ids>",
      "go on in spite of these findings or reason codes, which you have reviewed; repeatable",
      collect,
    )
    .option("--no-lease", "start even if the Kubernetes API is down, to repair it")
    .option(
      "--all-manifests",
      "after a Kubernetes upgrade, apply all bootstrap manifests (default: those of kube-proxy)",
    )
    .option("--watch <duration>", "stay this long for late failures, such as 10m")
    .addHelpText(
      "after",
      "\nExit codes: 0 every node runs its file and is ready, 1 refused, stopped or not ready, 2 invalid usage, " +
        "3 the run was not possible, 130 interrupted",
    )
    .action(async (options) => (await import("./direct/main.ts")).runApply(options));
}
