// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a node has not been drained, or a machine has not left its cluster. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { FIX_REFUSAL, otherwise, RELAX_BUDGET } from "./advice.ts";
import { sh } from "../../lib/base/shell.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons of drains and removals. */
export const RemovalReason = defineReasons({
  DrainBlockedByPDB: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "Kubernetes refuses to evict a pod because of its PodDisruptionBudget.",
    remedies: [
      RELAX_BUDGET,
      Fitted.cancelRemovals,
      Fitted.acceptDowntime,
      Fitted.rebootAnyway,
      Fitted.releaseLeaving,
    ],
  },
  EvictionRefused: {
    severity: "blocked",
    message: (detail: string) => detail,
    description:
      "The API server refuses to evict a pod, for example because an admission webhook " +
      "denies it or the pod has two PodDisruptionBudgets.",
    remedies: [FIX_REFUSAL, Fitted.cancelRemovals, Fitted.rebootAnyway, Fitted.releaseLeaving],
  },
  DrainingNode: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The node is being cordoned, and its pods are being evicted.",
    outlook: "Batuta continues when the pods have terminated.",
  },
  DrainTimedOut: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "A drain has exceeded the drain timeout. Batuta keeps evicting.",
    remedies: [
      Fitted.unblockDrain,
      Fitted.cancelRemovals,
      Fitted.acceptDowntime,
      Fitted.rebootAnyway,
      Fitted.releaseLeaving,
    ],
  },
  WaitingForReconnect: {
    severity: "progress",
    message: "the server has restarted, and the machine has not reconnected yet",
    description:
      "A machine is not treated as dead before the restarted server has tried to reach it.",
  },
  RemovingMachine: {
    severity: "progress",
    message: (detail: string) => detail,
    description: "The machine is leaving etcd, is being reset, or its Node is being deleted.",
  },
  RemovalBlocked: {
    severity: "blocked",
    message: (detail: string) => detail,
    description: "A machine that the removal needs is unreachable.",
    remedies: [
      Fitted.powerOn,
      Fitted.releaseLeaving,
      otherwise("Do what the message says.", NO_LOSS),
    ],
  },
  MachineCannotRejoin: {
    severity: "actionRequired",
    message: (machine: string) =>
      "the machine's kernel arguments lack the server's join CA, so it could not join again after " +
      `its wipe; "${sh`batuta ctl machine release ${machine}`}" wipes it anyway, and it then needs boot media`,
    description:
      "The machine boots with a join URL that needs the built-in join CA, and has that " +
      "CA only in the configuration that the wipe erases. A Talos upgrade adds it to the kernel arguments.",
    remedies: [
      {
        ...Fitted.cancelRemovals,
        description: "Cancel the removal, upgrade Talos, and remove the machine again.",
      },
      Fitted.releaseLeaving,
    ],
  },
  RemovalWasCanceled: {
    severity: "actionRequired",
    message: () =>
      "the machine's Node shows that this removal was canceled, so the server's state is older than " +
      'the cluster; cancel it again, and start the server once with "--after-restore"',
    description:
      "The server's disk or etcd was restored from a snapshot that still has a removal " +
      "which a user has canceled since.",
    remedies: [{
      ...Fitted.cancelRemovals,
      description:
        "Cancel the removal again. If the machine is to leave after all, remove it afterwards.",
    }],
  },
  ConfigReturnsAfterReset: {
    severity: "actionRequired",
    message: () =>
      "the machine had its configuration again after two resets, so the third one powers it off: " +
      "remove the configuration from its user data or talos.config, and start it",
    description: "After a reset, Talos loads the configuration that its platform provides. With " +
      "the cluster's secrets in it, the machine joins the cluster again at every boot.",
    remedies: [{
      description:
        "Remove the user data once the machine is off, and start it. Or delete the machine, and finish the removal with `ctl machine release`.",
      loss: { loss: "disk", loses: "the disk of the machine that is being removed" },
    }],
  },
  RemovalTimedOut: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description: "The machine does not carry out its reset.",
    remedies: [
      Fitted.powerOn,
      Fitted.restart,
      Fitted.releaseLeaving,
      otherwise("Restart the machine at its console.", {
        loss: "disk",
        loses: "the data of the machine that is being removed, whose wipe continues",
      }),
    ],
  },
});
