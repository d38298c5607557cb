// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta check`. @module */

import { Command, type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { outputOption } from "../ctl/output/formats.ts";
import { collect } from "../repeated_option.ts";

/** The command `check`. */
export function checkCommand(): CommandUnknownOpts {
  return new Command("check")
    .description(
      "report on any Talos cluster, or on a change to it; needs no server, and writes nothing",
    )
    .option(
      "--talosconfig <file>",
      "talosconfig of the cluster; only os:admin can read configurations (default: $TALOSCONFIG or ~/.talos/config)",
    )
    .option(
      "--context, --talos-context <name>",
      "context in the talosconfig (default: its current context)",
    )
    .option(
      "--kubeconfig <file>",
      "read Kubernetes with this file's current context; os:admin needs none",
    )
    .option(
      "--nodes <addresses>",
      "comma-separated addresses of the nodes (default: found by cluster discovery)",
      collect,
    )
    .option(
      "--config <path>",
      "preview these rendered machine configurations, a file or a folder; repeatable",
      collect,
    )
    .addOption(
      new Option(
        "--base <path>",
        "compare with this earlier rendering, and call no cluster; repeatable",
      ).argParser(collect).conflicts(["talosconfig", "talosContext", "kubeconfig", "nodes"]),
    )
    .option("--patch <file>", "preview this config patch on all nodes; repeatable", collect)
    .option(
      "--patch-control-plane <file>",
      "preview this config patch on control planes; repeatable",
      collect,
    )
    .option("--patch-worker <file>", "preview this config patch on workers; repeatable", collect)
    .option("--talos <version>", "preview an upgrade to this Talos version")
    .option("--kubernetes <version>", "preview an upgrade to this Kubernetes version")
    .option(
      "--accept-risk <ids>",
      "pass in spite of these findings, which you have reviewed; repeatable",
      collect,
    )
    .addOption(outputOption("text", "markdown"))
    .addHelpText(
      "after",
      "\nExit codes: 0 nothing serious, 1 a serious finding, 2 invalid usage, 3 the check was not possible",
    )
    .action(async (options) => (await import("./run.ts")).runCheck(options));
}
