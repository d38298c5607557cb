// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster adopt` and `readopt`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { acceptRiskOption, dryRunOption, serverCommand, yesOption } from "../options.ts";
import { waitingCommand } from "../wait_options.ts";

/** The command `adopt`. */
export function adoptCommand(): CommandUnknownOpts {
  return waitingCommand(
    "adopt",
    "take over a running Talos cluster without a reboot or a reinstall; repeat it to reconnect or add nodes",
    { wait: true, until: "the unlocked cluster is ready", timeout: "30m" },
  )
    .option("--talosconfig <file>", "talosconfig of the cluster, with the role os:admin")
    .option(
      "--talos-context <name>",
      'context in the talosconfig (default: its current context); --context after "adopt" means this too',
    )
    .addOption(
      new Option(
        "--from-controlplane-config <file>",
        "issue the credentials from this machine configuration of a control plane; needs --nodes",
      ).conflicts(["talosconfig", "talosContext"]),
    )
    .option(
      "--nodes <addresses>",
      "comma-separated addresses of all nodes (default: found by cluster discovery)",
      collect,
    )
    .option("--name <name>", "name of the cluster on this server (default: its name in Talos)")
    .option(
      "--patch <path>",
      "keep this patch file or directory, and derive only the rest; controlplane=PATH, worker=PATH or NODE=PATH limits it; repeatable",
      collect,
    )
    .option("--grpc-tunnel", "send WireGuard packets over gRPC, for networks that block UDP")
    .addOption(
      new Option("--pod-admin <choice>", "what happens to the role os:admin, if pods have it")
        .choices(["keep", "remove"] as const),
    )
    .option("--keep-locked", "stop before the last step, which unlocks the cluster")
    .addOption(
      new Option("--abort", "undo an adoption that is not finished")
        .conflicts(["keepLocked", "grpcTunnel", "podAdmin"]),
    )
    .addOption(acceptRiskOption())
    .addOption(dryRunOption())
    .addOption(yesOption())
    .action(async (options) => (await import("./run.ts")).runClusterAdopt(options));
}

/** The command `readopt`. */
export function readoptCommand(): CommandUnknownOpts {
  return serverCommand(
    "readopt",
    "after a server restore, take back the machines that joined since the backup",
  )
    .argument("<cluster>", "name of the cluster")
    .argument("[machines...]", "take back only these machines")
    .option("--set <name>", "machine set of the workers (default: the plan proposes one for each)")
    .option("--install", "also confirm the installations that were pending in the backup")
    .option("--forget-missing", "allow the removal of etcd members and Nodes that have no machine")
    .addOption(dryRunOption())
    .addOption(yesOption())
    .action(async (cluster, machines, options) =>
      (await import("./readopt.ts")).runClusterReadopt(cluster, machines, options)
    );
}
