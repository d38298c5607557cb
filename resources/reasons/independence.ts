// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a cluster does not boot without the server, or runs on a clock that may be wrong. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { run, standalone, step } from "./advice.ts";
import { IF_UNDONE } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Only `ClockUnconfirmed` is a controller's wait. The others make up a cluster's verdict. */
export const IndependenceReason = defineReasons({
  WorkersDependOnServer: {
    severity: "actionRequired",
    message: "the only endpoint is the server's load balancer, so after a boot without the " +
      "server and discovery, the node is NotReady and has no Talos API",
    description:
      "A worker's configuration names no control plane. Talos forgets discovered members at boot. A running worker that has discovered none is NotReady within a minute of a server outage.",
    remedies: [
      run(
        "Give the workers the addresses of their control planes; nothing reboots. A VIP or another endpoint of the cluster's own works too.",
        "batuta ctl cluster set <cluster> --boot-without-server on",
        NO_LOSS,
      ),
    ],
  },
  KubePrismOff: {
    severity: "actionRequired",
    message: "KubePrism is off and the endpoint is the server's load balancer, so the node " +
      "loses the Kubernetes API whenever the server is down",
    description:
      "Without KubePrism, a node calls only the cluster's endpoint, which is in the server.",
    remedies: [{
      description:
        "Give the cluster its own control plane endpoint, or remove the patch that switches KubePrism off.",
      command: "batuta ctl cluster set <cluster> --control-plane-endpoint URL",
      loss: NO_LOSS,
    }],
  },
  ControlPlaneListOutdated: {
    severity: "actionRequired",
    message: (listed: string, wanted: string) =>
      `the control planes are at ${wanted}, but the running configuration lists ${listed}`,
    description:
      "A worker has not received the current addresses of its control planes. That usually takes seconds.",
    remedies: [{
      description: "End what holds the machines back: a pause, a lock, drift or a lost connection.",
      command: "batuta ctl explain <machine>",
      loss: { loss: "protection", loses: "a pause or a lock that you end" },
    }],
  },
  EndpointIsOneControlPlane: {
    severity: "actionRequired",
    message: (host: string, machine: string) =>
      `the endpoint ${host} leads only to the control plane ${machine}, so the node does not boot while that machine is off`,
    description:
      "The cluster has three or more control planes, but its endpoint is the address of one, or a VIP that only one has.",
    remedies: [
      run(
        "Give the workers the addresses of all control planes; nothing reboots. A VIP on all control planes works too.",
        "batuta ctl cluster set <cluster> --control-plane-endpoint server --boot-without-server on",
        NO_LOSS,
      ),
      standalone(
        "Without that node, clients lose the Kubernetes API, and workers boot only with discovery. Use a VIP or a load balancer.",
        NO_LOSS,
      ),
    ],
  },
  EndpointLacksControlPlanes: {
    severity: "actionRequired",
    message: (addresses: string, count: number, needed: number) =>
      `too few installed control planes are at ${addresses}: ${count} instead of ${needed}`,
    description: "The endpoint leads to control planes that are not installed yet, or were wiped.",
    remedies: [{
      description:
        "Let new control planes finish their installation. `explain` names any other cause.",
      command: "batuta ctl explain cluster <cluster>",
      loss: NO_LOSS,
    }],
  },
  EndpointNotVerified: {
    severity: "actionRequired",
    message: (host: string, why: string) => `the server cannot verify the endpoint ${host}: ${why}`,
    description:
      "The server cannot tell which control planes a DNS name or an external load balancer leads to, or whether disconnected ones still exist.",
    remedies: [
      step(
        "Check that the endpoint works while the server and any one control plane are off.",
        NO_LOSS,
      ),
    ],
  },
  RunningConfigUnknown: {
    severity: "actionRequired",
    message: "the server does not know the whole configuration that the machine runs",
    description: "Another tool has made a change that the server cannot read or store.",
    remedies: [{
      description: "Add the change to a config patch, or undo it. `explain` names its settings.",
      command: "batuta ctl explain <machine>",
      loss: IF_UNDONE,
    }],
  },
  BootWaitsForTime: {
    severity: "actionRequired",
    message:
      "without a boot timeout below 70 minutes, etcd and the kubelet start only when a time server answers",
    description: "After a power failure, the machine stays down until it reaches a time server.",
    remedies: [
      run(
        "Limit the wait; nothing reboots. If a patch sets `bootTimeout`, shorten it there.",
        "batuta ctl cluster set <cluster> --boot-without-server on",
        NO_LOSS,
      ),
      standalone(
        "If the nodes have battery-backed clocks, set bootTimeout in machine.time or TimeSyncConfig, for example to 2m.",
        NO_LOSS,
      ),
    ],
  },
  DiskNeedsServer: {
    severity: "actionRequired",
    message: (volumes: string) => `only the server's KMS unlocks ${volumes}`,
    description: "Every key slot of an encrypted volume is sealed by the server.",
    remedies: [
      step(
        'Patch in a second key slot, such as `keys: [{slot: 1, tpm: {}}]`; see "Boot without the server" in the manual\'s page on disk encryption.',
        NO_LOSS,
      ),
    ],
  },
  DiskKeyNotStored: {
    severity: "actionRequired",
    message: (volumes: string) =>
      `the second key of ${volumes} is not stored yet, so only the server's KMS unlocks the disk`,
    description:
      "Talos stores a new key when it next opens the volume, and that of STATE one boot later.",
    remedies: [
      run(
        "Reboot the machines while the server runs. A TPM key also needs a Secure Boot image.",
        "batuta ctl cluster reboot <cluster>",
        { loss: "availability", loses: "each machine in turn, after a drain" },
      ),
    ],
  },
  ImagesNeedServer: {
    severity: "actionRequired",
    message: (registries: string) =>
      `the server is the only mirror of ${registries}, so a pod whose image is not on its node cannot start`,
    description:
      "A registry mirror has no other endpoint than the server, and no fallback to the registry.",
    remedies: [
      step(
        "Name a second mirror beside the server's, in `site.registryMirrors` or in a patch.",
        NO_LOSS,
      ),
    ],
  },
  ClockUnconfirmed: {
    severity: "actionRequired",
    message: (machines: string, error: string) =>
      `no time server confirms the clock of ${machines}: ${error}`,
    description:
      "The machine runs on its own clock, although Talos reports it as synchronized. A clock that drifts or was reset breaks certificates and etcd.",
    remedies: [
      step(
        "Make a time server reachable, or name another in `site.timeServers` or in a patch. The server checks again every five minutes.",
        NO_LOSS,
      ),
    ],
  },
});
