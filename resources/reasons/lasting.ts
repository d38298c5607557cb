// SPDX-License-Identifier: AGPL-3.0-or-later

/** What is wrong with a cluster machine, whether or not a change has caused it. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons that only inform. No controller waits for them, so they never hold their own fix back. */
export const LastingReason = defineReasons({
  NodePressure: {
    severity: "actionRequired",
    message: (condition: string) => `the Node has ${condition}`,
    description: "The Node lacks disk space, memory, process IDs or a pod network. It takes no " +
      "new pods, and the kubelet may evict running ones.",
    nextStep: "Free up the resource that the condition names, or add capacity. The kubelet keeps " +
      "a pressure condition for 5 more minutes. For NetworkUnavailable, check the CNI.",
    command: "batuta ctl machine logs <machine>",
  },
  TalosDiagnostic: {
    severity: "actionRequired",
    message: (id: string, text: string) => `Talos reports ${id}: ${text}`,
    description: "Talos has detected a known mistake, such as a kubelet CSR that nobody approves.",
    nextStep: "Fix the cause that the message names. `talosctl get diagnostics` has the details.",
    command: "batuta ctl machine logs <machine>",
  },
  VolumeFailed: {
    severity: "actionRequired",
    message: (id: string, error: string) => `Talos cannot use the volume ${id}: ${error}`,
    description: "Talos cannot find, provision or unlock a volume of the machine configuration.",
    nextStep: "Check the disk, or correct the volume's disk selector or keys in its config patch.",
    command: "batuta ctl machine logs <machine>",
  },
  BootWaitsForService: {
    severity: "actionRequired",
    message: (service: string) => `the boot waits for ${service}`,
    description: "Kubernetes works on the machine, but a service has not started, usually that " +
      "of an extension. Talos gives up the boot after 70 minutes, and reboots.",
    nextStep: "Give the service its ExtensionServiceConfig in a config patch, or the device or " +
      "kernel module that it waits for. Or remove the extension.",
    command: "batuta ctl machine logs <machine>",
  },
  VarFillingUp: {
    severity: "actionRequired",
    message: (percent: number) => `/var is ${percent}% full`,
    description: "/var holds images, logs, local volumes and etcd. By default the kubelet " +
      "evicts pods when it is 85% full.",
    nextStep:
      "Delete or move data, such as large local volumes, or give the machine a larger disk.",
  },
  EtcdPeerAddressChanged: {
    severity: "actionRequired",
    message: (was: string, now: string) => `the etcd peer address was ${was}, is now ${now}`,
    description: "The other etcd members look for this one at an address that it no longer has. " +
      "etcd can store a new address only while it has a quorum.",
    nextStep: "Give the machine its former address back, for example with a DHCP reservation, " +
      "and reboot it. That loses no data. Do not wipe or replace it.",
  },
  TalosVersionDiffers: {
    severity: "actionRequired",
    message: (running: string, desired: string) =>
      `the machine runs Talos ${running}, not the cluster's ${desired}`,
    description: "The machine was adopted with another version, or a config patch has set " +
      "machine.install.image. The server does not upgrade such a machine by itself.",
    nextStep: "Remove machine.install.image from the config patches, if one has it, and upgrade " +
      "the machine with `batuta ctl cluster upgrade CLUSTER --retry`.",
    command: "batuta ctl patch list --cluster <cluster>",
  },
});
