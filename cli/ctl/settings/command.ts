// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl cluster show`, `cluster set` and `machine set`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { CILIUM_EXAMPLE } from "../everyday.ts";
import {
  acceptRiskOption,
  dryRunOption,
  optionalCluster,
  readingCommand,
  serverCommand,
  yesOption,
} from "../options.ts";
import { addSettingOptions } from "../setting_options.ts";

/** The option `--cni`. */
export function cniOption() {
  return new Option(
    "--cni <file>",
    'replace Flannel with the CNI in these manifests, such as Cilium; "none" to install one yourself, or "flannel"',
  );
}

/** The option `--interface`. */
export function interfaceOption(of: string) {
  return new Option(
    "--interface <name>",
    `network interface of ${of} (default: the only one that is up)`,
  );
}

/** Options that do not count as a setting. */
const NO_SETTING = ["endpoint", "context", "ca", "dryRun", "acceptRisk", "yes"];

function settingCommand(description: string) {
  return serverCommand("set", description)
    .addOption(dryRunOption()).addOption(acceptRiskOption()).addOption(yesOption())
    .hook("preAction", (command) => {
      if (Object.keys(command.opts()).some((name) => !NO_SETTING.includes(name))) return;
      command.error("error: name a setting to change; --help lists them");
    })
    .optionsGroup("Nodes:")
    .option(
      "--node-label <key=value>",
      'label of the Kubernetes Node; "key-" removes it; repeatable',
      collect,
    )
    .option(
      "--node-taint <key=value:Effect>",
      'taint of the Kubernetes Node; "key-" removes it; repeatable',
      collect,
    )
    .option(
      "--extension <name>",
      'add a system extension, such as iscsi-tools, and reboot; "name-" removes it; repeatable',
      collect,
    );
}

/** The command `machine set`. */
export function machineSetCommand(): CommandUnknownOpts {
  return settingCommand("set the host name, static IP, node labels, taints or extensions")
    .argument("<machine>", "machine UUID or hostname")
    .optionsGroup('Network; "none" removes a setting:')
    .option("--hostname <name>", "host name, which is also the name of the Node")
    .option(
      "--static-ip <address>",
      "static IP address instead of DHCP, such as 192.0.2.21/24; repeatable",
      collect,
    )
    .option(
      "--gateway <address>",
      "default gateway (default: the present one, if it is in the new subnet)",
      collect,
    )
    .addOption(interfaceOption("the static IP"))
    .option("--nameserver <address>", "DNS server; repeatable", collect)
    .action(async (machine, options) =>
      (await import("./machine_set.ts")).runMachineSet(machine, options)
    );
}

function withMachineOptions() {
  const summary =
    "set the VIP, CNI (Cilium), extensions, node labels, taints, disruption budget and more";
  const reset = 'the value "default" resets any setting but --cni, --contract and those of nodes';
  return settingCommand(`${summary}; ${reset}`).summary(summary)
    .argument("<cluster>", "cluster name")
    .option("--set <name>", "limit these three options to a machine set, such as workers")
    .optionsGroup("Network:")
    .option("--vip <address>", 'virtual IP that the control planes share, or "none"')
    .addOption(interfaceOption("the VIP"))
    .addOption(cniOption());
}

/** The command `cluster show`. */
export function showCommand(): CommandUnknownOpts {
  return readingCommand("show", "show the settings of a cluster, and the available upgrades")
    .addArgument(optionalCluster())
    .action(async (cluster, options) =>
      (await import("./cluster_show.ts")).runClusterShow(cluster, options)
    );
}

/** The command `cluster set`. */
export function setCommand(): CommandUnknownOpts {
  return addSettingOptions(withMachineOptions())
    .optionsGroup("Images:")
    .option("--update-images", "use the server's image factory, registry and discovery service")
    .optionsGroup("Checks and rollbacks:")
    .option(
      "--trial <duration>",
      "time after which Talos rolls back an unconfirmed network change; 0 disables try mode",
    )
    .option(
      "--control-plane-watch <duration>",
      "how long a changed control plane must stay healthy before the rollout continues",
    )
    .option(
      "--skip-probes <kinds>",
      "do not run these probes around changes: network, dns, time, container, pull, connect; or none",
    )
    .optionsGroup("Auto-repair:")
    .option("--repair-after <duration>", 'reboot a machine that is not ready this long, or "off"')
    .option(
      "--replace-after <duration>",
      "replace it if it is still not ready this long after the reboot (default: --repair-after)",
    )
    .option("--reboot-only", "reboot machines but never replace them")
    .option("--outside-windows", "also repair machines outside maintenance windows")
    // The options that every command gets come last.
    .optionsGroup("Options:")
    .addHelpText("after", CILIUM_EXAMPLE)
    .action(async (cluster, options) =>
      (await import("./cluster_set.ts")).runClusterSet(cluster, options)
    );
}
