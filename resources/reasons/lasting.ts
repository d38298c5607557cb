// SPDX-License-Identifier: AGPL-3.0-or-later

/** What is wrong with a cluster machine, whether or not a change has caused it. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FREE_DISK, otherwise } from "./advice.ts";
import { ONE_REBOOT } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** A machine that is not ready is a symptom of these problems, and has no remedies of its own. */
const IF_DOWN = [Fitted.undoSuspects, Fitted.repairMachines] as const;

/** Reasons that only inform. No controller waits for them, so they never hold their own fix back. */
export const LastingReason = defineReasons({
  NodePressure: {
    severity: "actionRequired",
    message: (condition: string) => `the Node has ${condition}`,
    description: "The Node lacks disk space, memory, process IDs or a pod network. It takes no " +
      "new pods, and the kubelet may evict running ones.",
    remedies: [{ ...Fitted.relieveNode, command: "kubectl describe node <name>" }, ...IF_DOWN],
  },
  TalosDiagnostic: {
    severity: "actionRequired",
    message: (id: string, text: string) => `Talos reports ${id}: ${text}`,
    description: "Talos has detected a known mistake, such as a kubelet CSR that nobody approves.",
    remedies: [{
      description: "Fix the cause that the message names.",
      command: "talosctl --nodes <name> get diagnostics -o yaml",
      loss: NO_LOSS,
    }],
  },
  VolumeFailed: {
    severity: "actionRequired",
    message: (id: string, error: string) => `Talos cannot use the volume ${id}: ${error}`,
    description: "Talos cannot find, provision or unlock a volume of the machine configuration.",
    remedies: [{
      description:
        "Check the disk, or correct the volume's disk selector or keys in its config patch.",
      command: "batuta ctl machine logs <machine>",
      loss: NO_LOSS,
    }, ...IF_DOWN],
  },
  BootWaitsForService: {
    severity: "actionRequired",
    message: (service: string) => `the boot waits for ${service}`,
    description: "Kubernetes works on the machine, but a service has not started, usually that " +
      "of an extension. Talos gives up the boot after 70 minutes, and reboots.",
    remedies: [{
      description:
        "Give the service its ExtensionServiceConfig in a config patch, or the device or " +
        "kernel module that it waits for. Or remove the extension.",
      command: "batuta ctl machine logs <machine>",
      loss: NO_LOSS,
    }],
  },
  VarFillingUp: {
    severity: "actionRequired",
    message: (percent: number) => `/var is ${percent}% full`,
    description: "/var holds images, logs, local volumes and etcd. By default the kubelet " +
      "evicts pods when it is 85% full.",
    remedies: [FREE_DISK, {
      description: "Give the machine a larger disk, or replace it with one that has more space.",
      loss: { loss: "disk", loses: "the local volumes of a replaced machine" },
    }, ...IF_DOWN],
  },
  EtcdPeerAddressChanged: {
    severity: "actionRequired",
    message: (was: string, now: string) => `the etcd peer address was ${was}, is now ${now}`,
    description: "The other etcd members look for this one at an address that it no longer has. " +
      "etcd can store a new address only while it has a quorum.",
    remedies: [Fitted.restoreAddress],
  },
  TalosVersionDiffers: {
    severity: "actionRequired",
    message: (running: string, desired: string) =>
      `the machine runs Talos ${running}, not the cluster's ${desired}`,
    description: "The machine was adopted with another version, another tool has upgraded it, or " +
      "a config patch has set machine.install.image. The server does not upgrade it by itself.",
    remedies: [
      Fitted.alignVersions,
      otherwise(
        "Remove machine.install.image from the config patches, if one has it, and upgrade " +
          "the machine with `ctl cluster upgrade --retry`.",
        ONE_REBOOT,
        "batuta ctl patch list --cluster <cluster>",
      ),
    ],
  },
  MachineKeepsRestarting: {
    severity: "actionRequired",
    message: "the machine keeps restarting without shutting down",
    description: "The machine has booted three times within an hour, and Talos has announced " +
      "none of these reboots. The problem ends when it has stayed up for 10 to 30 minutes.",
    remedies: [{
      description: "Repair the machine's hardware or its power: the power supply, the memory or " +
        "the cooling. The BMC's event log says which. If the kernel log ends with a panic, fix that.",
      command: "batuta ctl machine logs <machine>",
      action: "fixHardware",
      loss: NO_LOSS,
    }, Fitted.replaceUnstable],
  },
  ConnectionUnstable: {
    severity: "actionRequired",
    message: "the machine keeps losing its connection to the server",
    description: "The machine's tunnel has failed and returned three times within an hour, " +
      "without a reboot. The problem ends when it has stayed up for 10 to 30 minutes.",
    remedies: [{
      description: "Repair the network between the machine and the server: check the cable, the " +
        "switch port and the uplink, and look for a second host with the same address.",
      command: "batuta ctl machine logs <machine>",
      action: "restoreNetwork",
      loss: NO_LOSS,
    }],
  },
});
