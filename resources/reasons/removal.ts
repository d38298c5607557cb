// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a node has not been drained, or a machine has not left its cluster. @module */

import { defineReasons } from "../../lib/base/reason.ts";

/** Reasons of drains and removals. */
export const RemovalReason = defineReasons({
  DrainBlockedByPDB: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "Kubernetes refuses to evict a pod because of its PodDisruptionBudget.",
    nextStep: "Scale up the workload or relax its PodDisruptionBudget.",
  },
  EvictionRefused: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "The API server refuses to evict a pod, for example because an admission webhook " +
      "denies it or the pod has two PodDisruptionBudgets.",
    nextStep:
      "Fix the cause that the API server names. If an operator such as KubeVirt or Strimzi is moving " +
      "the pod, wait for it, and do not delete the pod.",
  },
  DrainingNode: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The node is being cordoned, and its pods are being evicted.",
    nextStep: "Batuta continues when the pods have terminated.",
  },
  DrainTimedOut: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A drain has exceeded the drain timeout. Batuta keeps evicting.",
    nextStep:
      "Fix the cause that the message names, or repair the node if it is not ready. To stop " +
      "the pods with the node, run `ctl cluster upgrade CLUSTER --reboot-anyway` in an upgrade, or " +
      "`ctl machine release` in a removal.",
  },
  WaitingForReconnect: {
    severity: "progress",
    message: "the server has restarted, and the machine has not reconnected yet",
    description:
      "A machine is not treated as dead before the restarted server has tried to reach it.",
    nextStep: "Batuta continues automatically.",
  },
  RemovingMachine: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The machine is leaving etcd, is being reset, or its Node is being deleted.",
    nextStep: "Batuta continues automatically.",
    command: "batuta ctl machine logs <machine>",
  },
  RemovalBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A machine that the removal needs is unreachable.",
    nextStep:
      "Bring the unreachable machine back online, or force-remove the leaving machine with `ctl machine " +
      "release`.",
    command: "batuta ctl machine release <machine> --dry-run",
  },
  ConfigReturnsAfterReset: {
    severity: "actionRequired",
    message: () =>
      "the machine had its configuration again after two resets, so the third one powers it off: " +
      "remove the configuration from its user data or talos.config, and start it",
    description: "After a reset, Talos loads the configuration that its platform provides. With " +
      "the cluster's secrets in it, the machine joins the cluster again at every boot.",
    nextStep: "Remove the user data once the machine is off, and start it, or delete the " +
      "machine and finish the removal with `ctl machine release`.",
    command: "batuta ctl machine release <machine> --dry-run",
  },
  RemovalTimedOut: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The machine does not carry out its reset.",
    nextStep:
      "Restart the machine that is being removed, or force-remove it with `ctl machine release`.",
    command: "batuta ctl machine release <machine> --dry-run",
  },
});
