// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster create`, `scale` and `delete`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { acceptRiskOption, dryRunOption, yesOption } from "../options.ts";
import { cniOption, interfaceOption } from "../settings/command.ts";
import { waitingCommand } from "../wait_options.ts";

function operation(name: string, description: string, until: string) {
  return waitingCommand(name, description, { wait: true, until, timeout: "30m" })
    .addOption(dryRunOption())
    .addOption(acceptRiskOption())
    .addOption(yesOption());
}

const MACHINES_HELP = "a number, or comma-separated hostnames or UUIDs";

function createCommand(): CommandUnknownOpts {
  return operation("create", "create a cluster and wait until it is ready", "the cluster is ready")
    .argument("<name>", "name of the new cluster")
    .option("--control-planes <machines>", `${MACHINES_HELP} (default: 1)`, collect)
    .option("--workers <machines>", `${MACHINES_HELP} (default: 0)`, collect)
    .addOption(
      new Option("-l, --selector <terms>", "pick only free machines that match this label selector")
        .conflicts("class"),
    )
    .option("--class <name>", "let the machine sets take their machines from this machine class")
    .addOption(
      new Option("--control-plane-selector <terms>", "a different selector for the control planes")
        .conflicts("controlPlaneClass"),
    )
    .option("--control-plane-class <name>", "a different machine class for the control planes")
    .option("--label <key=value>", "label of the cluster; repeatable", collect)
    .option("--talos <version>", "Talos version (default: the version that the machines run)")
    .option("--kubernetes <version>", "Kubernetes version (default: the newest supported)")
    .option(
      "--patch <patch>",
      "config patch for all machines, as @FILE or YAML; repeatable",
      collect,
    )
    .option("--control-plane-patch <patch>", "like --patch, for the control planes only", collect)
    .option("--worker-patch <patch>", "like --patch, for the workers only", collect)
    .option(
      "--extension <name>",
      "system extension, such as siderolabs/iscsi-tools; repeatable",
      collect,
    )
    .addOption(cniOption())
    .option("--vip <address>", "virtual IP that the control planes share")
    .addOption(interfaceOption("the VIP"))
    .option(
      "--control-plane-endpoint <url>",
      "VIP or DNS name of the Kubernetes API (default: --vip, or the server's load balancer)",
    )
    .option(
      "--service-account-issuer <url>",
      "issuer of service account tokens (default: the endpoint)",
    )
    .option(
      "--disk-encryption",
      "encrypt the system volumes with keys from the server's KMS; without --tpm, no machine boots while the server is down",
    )
    .addOption(
      new Option(
        "--join-transport <transport>",
        "plaintext lets --disk-encryption work without a public certificate; machines then send their node tokens unencrypted",
      ).choices(["tls", "plaintext"] as const),
    )
    .option(
      "--tpm",
      "with --disk-encryption, add each machine's TPM as a second key; needs Secure Boot",
    )
    .option(
      "--failure-domain <label>",
      "spread the control planes and the workers over the values of this machine label",
    )
    .option("--embedded-discovery", "use the server's discovery service instead of the public one")
    .option("--backup-interval <duration>", "back up etcd at this interval, such as 1h")
    .addOption(
      new Option("-o, --output <format>", "print the cluster template and create nothing")
        .choices(["template"] as const),
    )
    .action(async (name, options) => (await import("./create.ts")).runClusterCreate(name, options));
}

function machinesOption<Flags extends string>(flags: Flags, description: string) {
  return new Option(flags, `${description}; comma-separated hostnames or UUIDs`).argParser(collect)
    .conflicts(["controlPlanes", "workers", "selector"]);
}

function scaleCommand(): CommandUnknownOpts {
  return operation(
    "scale",
    "add workers or control planes, or remove and wipe them",
    "the machines have joined or left",
  )
    .argument("<cluster>", "cluster name")
    .option("--control-planes <count>", "new number of control planes")
    .option("--workers <count>", "new number of workers in the machine set")
    .option("-l, --selector <terms>", "pick only free machines that match this label selector")
    .addOption(machinesOption("--add <machines>", "add these machines to the machine set"))
    .addOption(machinesOption("--remove <machines>", "drain, remove and wipe these machines"))
    .option(
      "--set <name>",
      "machine set for --workers and --add, such as control-planes (default: the only set of workers)",
    )
    .action(async (cluster, options) =>
      (await import("./scale.ts")).runClusterScale(cluster, options)
    );
}

/** The commands `create`, `scale` and `delete`. */
export function lifecycleCommands(): CommandUnknownOpts[] {
  return [
    createCommand(),
    scaleCommand(),
    operation("delete", "delete a cluster and wipe its machines", "the cluster is gone")
      .argument("<cluster>", "cluster name")
      .action(async (cluster, options) =>
        (await import("./delete.ts")).runClusterDelete(cluster, options)
      ),
  ];
}
