// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a machine is not ready. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FIX_COMPONENT, otherwise, standalone, step } from "./advice.ts";
import { IF_UNDONE } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about the connection and the boot stage of a machine. */
export const MachineReason = defineReasons({
  MachineDisconnected: {
    severity: "blocked",
    message: "the machine is not connected",
    description: "The machine's WireGuard tunnel to the server is down.",
    remedies: [
      Fitted.repairMachines,
      Fitted.continueReplacement,
      otherwise(
        "Check the machine's power and network. If another tool has replaced its configuration, repeat `ctl cluster adopt`.",
        NO_LOSS,
      ),
    ],
  },
  MachinePoweredOff: {
    severity: "blocked",
    message: "the machine is powered off",
    description: "The machine was shut down, or its provider reports that its power is off.",
    remedies: [
      Fitted.repairMachines,
      Fitted.continueReplacement,
      otherwise("Power on the machine when it is needed.", NO_LOSS),
    ],
  },
  MachineOutOfService: {
    severity: "progress",
    message: (detail: string) => `out of service: ${detail}`,
    description:
      "A user has taken the machine out of service. It uses the disruption budget, and is no fault while it is down.",
    remedies: [Fitted.endDrains],
  },
  MachineNotJoined: {
    severity: "blocked",
    message: "the machine has not joined the Batuta server",
    description: "A resource refers to a machine that is not registered with the server.",
    remedies: [{
      description: "Boot the machine from this server's boot media, or correct the machine's UUID.",
      command: "batuta ctl machine list",
      loss: NO_LOSS,
    }],
  },
  MachineRebooting: {
    severity: "progress",
    message: "the machine is rebooting",
    description: "The machine is rebooting and is expected to reconnect.",
    outlook: "Batuta continues when the machine is up.",
    remedies: [Fitted.lostReboot],
  },
  MachineInTransition: {
    severity: "progress",
    message: (activity: string) => `the machine is ${activity}`,
    description:
      "The machine is booting, installing, upgrading, resetting, shutting down, or joining or leaving a cluster.",
    outlook: "Batuta continues when the machine finishes its current Talos stage.",
  },
  MachineNotReady: {
    severity: "progress",
    message: (conditions: string) => conditions || "the machine is not ready",
    description: "A health check of the machine does not pass yet, as while a service starts.",
    outlook: "Batuta continues when the machine is ready. If this lasts, read the machine's log.",
  },
  MachineUnhealthy: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "A machine has not become ready within 15 minutes, or within 5 after an unplanned " +
      "boot, or was ready and has not been ready for 2 minutes. `ctl explain` and the web interface report this code.",
    remedies: [
      Fitted.undoSuspects,
      Fitted.repairMachines,
      Fitted.continueReplacement,
      FIX_COMPONENT,
      standalone('If this lasts, read "talosctl dmesg" and "talosctl services".', NO_LOSS),
    ],
  },
  CNIMissing: {
    severity: "actionRequired",
    message: "no CNI (network plugin) is installed, so the node is not ready",
    description: "Flannel is turned off, the kubelet reports that it has no network plugin, and " +
      "no DaemonSet besides kube-proxy has a pod on the node.",
    remedies: [
      step(
        "Install a CNI such as Cilium from its manifests with `batuta ctl cluster set " +
          "CLUSTER --cni FILE`, or delete the config patch that turns Flannel off.",
        NO_LOSS,
      ),
    ],
  },
  CNIFailing: {
    severity: "actionRequired",
    message: (fault: string) => `the CNI (network plugin) does not start: ${fault}`,
    description: "The kubelet reports that it has no network plugin, and a container of the " +
      "CNI's pod on the node crashes or cannot start.",
    remedies: [
      step(
        "Read the container's log with `kubectl logs`, and correct the CNI's manifests with " +
          "`batuta ctl cluster set CLUSTER --cni FILE`.",
        NO_LOSS,
      ),
    ],
  },
  ChangePending: {
    severity: "progress",
    isSummary: true,
    message: (change: string) => `${change} is pending`,
    description: "A change is queued for the machine and has not started yet.",
    outlook:
      "Batuta starts the change when the machine gets a rollout slot (only a few change at once).",
  },
  MachineNotUpgraded: {
    severity: "actionRequired",
    isSummary: true,
    message: (error: string) => error,
    description: "The machine's Talos upgrade failed, or the target image cannot be used.",
    remedies: [{
      description: "Fix the cause that the error names, then resume or undo the upgrade.",
      command: "batuta ctl machine logs <machine>",
      loss: IF_UNDONE,
    }],
  },
  MachineCredentialsMismatch: {
    severity: "actionRequired",
    message: (error: string) => error || "the machine and the server do not trust each other",
    description: "The machine runs a configuration that this server did not issue, or the server " +
      "refuses its join request. `ctl explain` and the web interface report this code.",
    remedies: [{
      description:
        "Check why the server refused the machine's join. If it runs a member's disk, reboot it, so that " +
        "the server recognizes the member; if it runs another cluster, adopt that cluster. " +
        "Keep its disk as it is: it may hold etcd or data.",
      command: "batuta ctl get joinrefusals",
      loss: { loss: "availability", loses: "its pods, if you reboot it" },
    }],
  },
  TalosAPIUnreachable: {
    severity: "progress",
    message: (error = "") => `the machine's Talos API is unreachable${error && `: ${error}`}`,
    description: "The tunnel is up, but the Talos API does not answer. This is normal during boot.",
    outlook: "Batuta retries automatically. If this lasts, read the machine's log.",
  },
  WaitingForMachineData: {
    severity: "progress",
    message: (data: string) => `waiting for the machine to report its ${data}`,
    description: "The server has not yet read some facts from the machine, such as its disks.",
    outlook: "Batuta continues when the machine has reported the missing data, such as its disks.",
  },
});
