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
  return settingCommand(
    "set the VIP, CNI (Cilium), extensions, node labels, taints, disruption budget and more",
  )
    .argument("<cluster>", "cluster name")
    .option("--set <name>", "limit these three options to a machine set, such as workers")
    .optionsGroup("Network:")
    .option("--vip <address>", 'virtual IP that the control planes share, or "none"')
    .addOption(interfaceOption("the VIP"))
    .option(
      "--control-plane-endpoint <url>",
      'VIP or DNS name at which nodes reach the Kubernetes API; "server" for its load balancer',
    )
    .addOption(cniOption())
    .optionsGroup("Upgrades:")
    .option("--channel <name>", '"patch" follows the newest patch releases; "none" stops')
    .option("--channel-delay <duration>", "wait this long after a release (default: 7d)")
    .option("--contract <version>", "Talos version whose defaults the cluster has, such as v1.13")
    .option("--update-images", "use the server's image factory, registry and discovery service")
    .optionsGroup("Safety:")
    .option("--deletion-protection <switch>", '"on" refuses to delete the cluster; or "off"');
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
  return withMachineOptions()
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
    .optionsGroup('Disruptions; "default" resets a setting:')
    .option(
      "--max-unavailable <number>",
      'disruption budget: how many machines may be down at once, or "unlimited"',
    )
    .option("--failure-domain <label>", "node label that machines must share to be down at once")
    .option("--health-checks <checks>", "rook-ceph, longhorn, cloudnative-pg, or a YAML list")
    .option("--drain <mode>", "strict, basic or none")
    .option("--drain-pod-selector <selector>", "evict only the pods that match this selector")
    .option("--drain-timeout <duration>", "how long a drain may take")
    .option("--reboot-mode <mode>", '"powercycle" reboots through the firmware instead of kexec')
    .optionsGroup("Auto-repair:")
    .option("--repair-after <duration>", 'reboot a machine that is not ready this long, or "off"')
    .option(
      "--replace-after <duration>",
      "replace it if it is still not ready this long after the reboot (default: --repair-after)",
    )
    .option("--reboot-only", "reboot machines but never replace them")
    .option("--outside-windows", "also repair machines outside maintenance windows")
    .addHelpText("after", CILIUM_EXAMPLE)
    .action(async (cluster, options) =>
      (await import("./cluster_set.ts")).runClusterSet(cluster, options)
    );
}
