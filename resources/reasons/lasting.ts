// SPDX-License-Identifier: AGPL-3.0-or-later

/** What is wrong with a cluster machine, whether or not a change has caused it. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FREE_DISK } from "./advice.ts";

/** Reasons that only inform. No controller waits for them, so they never hold their own fix back. */
export const LastingReason = defineReasons({
  NodePressure: {
    severity: "actionRequired",
    message: (condition: string) => `the Node has ${condition}`,
    description: "The Node lacks disk space, memory, process IDs or a pod network. It takes no " +
      "new pods, and the kubelet may evict running ones.",
    remedies: [{ ...Fitted.relieveNode, command: "kubectl describe node <name>" }],
  },
  TalosDiagnostic: {
    severity: "actionRequired",
    message: (id: string, text: string) => `Talos reports ${id}: ${text}`,
    description: "Talos has detected a known mistake, such as a kubelet CSR that nobody approves.",
    remedies: [{
      description: "Fix the cause that the message names.",
      command: "talosctl --nodes <name> get diagnostics -o yaml",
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
    }],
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
    }],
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
    description: "The machine was adopted with another version, or a config patch has set " +
      "machine.install.image. The server does not upgrade such a machine by itself.",
    remedies: [{
      description:
        "Remove machine.install.image from the config patches, if one has it, and upgrade " +
        "the machine with `batuta ctl cluster upgrade CLUSTER --retry`.",
      command: "batuta ctl patch list --cluster <cluster>",
    }],
  },
});
